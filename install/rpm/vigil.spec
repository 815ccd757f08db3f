# rpmbuild -bb --define "checkout $PWD" install/rpm/vigil.spec        in a checkout after `make setup`, on the release that it is for
#
# The environment in /usr/lib/vigil has compiled parts of others in it: no debug package, no search for what they require or provide.
%global debug_package %{nil}
%global __requires_exclude_from ^/usr/lib/vigil/.*$
%global __provides_exclude_from ^/usr/lib/vigil/.*$
%global __brp_mangle_shebangs_exclude_from ^/usr/lib/vigil/.*$
%global __brp_python_bytecompile %{nil}
%global _build_id_links none
%{!?_unitdir: %global _unitdir /usr/lib/systemd/system}

Name:           vigil
Version:        %(sed -n 's/^version = "\(.*\)"/\1/p' %{checkout}/pyproject.toml)
Release:        1%{?dist}
Summary:        Keeps services running on a set of machines
License:        Apache-2.0
Requires:       %(readlink -f /usr/bin/python3), iproute
Requires(pre):  /usr/sbin/useradd
Requires(post): /usr/sbin/update-alternatives
Recommends:     resource-agents, fence-agents-all

%description
Vigil notices dead nodes and failed services, makes sure that a lost node is really off, and starts the service elsewhere. It reads and writes the
Pacemaker CIB, runs OCF, LSB and systemd agents and the existing fence agents, and is driven by a shell like crmsh.

%install
cd %{checkout}
install/stage %{buildroot}
mkdir -p %{buildroot}%{_unitdir} %{buildroot}/usr/share/zsh/site-functions
mv %{buildroot}/lib/systemd/system/* %{buildroot}%{_unitdir}
mv %{buildroot}/usr/share/zsh/vendor-completions/* %{buildroot}/usr/share/zsh/site-functions
rm -rf %{buildroot}/lib %{buildroot}/usr/share/zsh/vendor-completions
install/shared %{buildroot} > %{buildroot}/usr/lib/vigil/shared
mkdir -p %{buildroot}/etc/pam.d
printf 'auth include system-auth\naccount include system-auth\n' > %{buildroot}/etc/pam.d/vigil

%pre
# For the network API, which has no rights of its own.
getent passwd vigil-gateway > /dev/null || useradd --system --no-create-home --home-dir /nonexistent --shell /sbin/nologin vigil-gateway

%post
# The commands that Pacemaker and crmsh have, too, are alternatives: theirs stay as they are.
slaves=
for command in $(cat /usr/lib/vigil/shared); do slaves="$slaves --slave /usr/bin/$command vigil-$command /usr/lib/vigil/bin/$command"; done
[ -e /usr/bin/crm ] && [ ! -L /usr/bin/crm ] || update-alternatives --install /usr/bin/crm vigil-crm /usr/lib/vigil/bin/crm 50 $slaves
[ ! -d /run/systemd/system ] || systemctl daemon-reload
# vigil-sbd was required by vigild before 0.2.0. The old link would restart vigild with it.
! systemctl --quiet is-enabled vigil-sbd 2>/dev/null || systemctl --quiet reenable vigil-sbd || :

%preun
rm -f /usr/lib/vigil/lib/python3*/site-packages/agents/__pycache__/*.methods
if [ "$1" = 0 ]; then
    [ ! -d /run/systemd/system ] || systemctl disable --now --quiet vigild vigil-arbiter vigil-gateway vigil-console vigil-remote 2>/dev/null || :
    update-alternatives --remove vigil-crm /usr/lib/vigil/bin/crm 2>/dev/null || :
fi

%postun
# An upgraded node leaves the cluster and joins again with the new version.
if [ "$1" -ge 1 ] && [ -d /run/systemd/system ]; then 
    systemctl try-restart vigild vigil-gateway vigil-console || :
    # Killed, not stopped: what runs goes on, and the new version finds it.
    ! systemctl is-active --quiet vigil-remote || systemctl kill --signal=KILL --kill-who=main vigil-remote || :
fi

%files
%dir /etc/vigil
%config(noreplace) /etc/logrotate.d/vigil
%config(noreplace) /etc/pam.d/vigil
/usr/lib/vigil
/usr/bin/vigil*
%{_unitdir}/vigil*.service
%{_unitdir}/dlm.service.d
/usr/share/bash-completion/completions/vigil
/usr/share/zsh/site-functions/_vigil
/usr/share/man/man*/vigil*
/usr/share/vigil
/usr/share/ansible/roles/vigil
/usr/share/doc/vigil
