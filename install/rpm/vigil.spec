# rpmbuild -bb --define "checkout $PWD" install/rpm/vigil.spec        in a checkout after `make setup`, on the release that it is for
#
# Where /usr/bin/python3 is older than 3.11, as on RHEL 9, put PACKAGE_PYTHON=/usr/bin/python3.11 before the command.
%global interpreter %(readlink -f "${PACKAGE_PYTHON:-/usr/bin/python3}")
%global pacemaker_version %(%{checkout}/install/pacemaker/version)
# The environment in /usr/lib/vigil has compiled parts of others in it: no debug package, no search for what they require or provide.
%global debug_package %{nil}
%global __requires_exclude_from ^/usr/(lib/vigil|libexec/pacemaker)/.*$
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
Requires:       %{interpreter}, iproute
Requires(pre):  /usr/sbin/useradd
Requires(post,preun): /usr/sbin/update-alternatives
Recommends:     resource-agents, fence-agents-all

%description
Vigil notices dead nodes and failed services, makes sure that a lost node is really off, and starts the service elsewhere. It reads and writes the
Pacemaker CIB, runs OCF, LSB and systemd agents and the existing fence agents, and is driven by a shell like crmsh.

%package pacemaker
Summary:        Vigil in Pacemaker's place
Requires:       vigil = %{version}-%{release}
Provides:       pacemaker = %{pacemaker_version}, pacemaker-cli = %{pacemaker_version}, pcmk-cluster-manager = %{pacemaker_version}
Conflicts:      pacemaker, pacemaker-cli, pacemaker-remote
Recommends:     pacemaker-schemas

%description pacemaker
Puts Vigil's commands into /usr/sbin, and satisfies the packages that depend on Pacemaker.

%install
cd %{checkout}
PACKAGE_PYTHON=%{interpreter} install/stage %{buildroot}
install/pacemaker/stage %{buildroot} /usr/libexec/pacemaker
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
if [ "$1" = 0 ]; then
    [ ! -d /run/systemd/system ] || systemctl disable --now --quiet vigild vigil-arbiter vigil-gateway vigil-console vigil-remote 2>/dev/null || :
    # Only now: a node that is still leaving must be able to take its poison pill.
    [ ! -d /run/systemd/system ] || systemctl disable --now --quiet vigil-sbd 2>/dev/null || :
    /usr/lib/vigil/bin/crm takeover commands --back > /dev/null || :
    update-alternatives --remove vigil-crm /usr/lib/vigil/bin/crm 2>/dev/null || :
fi
rm -f /usr/lib/vigil/lib/python3*/site-packages/agents/__pycache__/*.methods

%postun
# An upgraded node leaves the cluster and joins again with the new version.
if [ "$1" -ge 1 ] && [ -d /run/systemd/system ]; then
    was_running=$(systemctl is-active vigild || :)
    [ "$was_running" != active ] || systemctl stop vigild || :
    systemctl try-restart vigil-gateway vigil-console vigil-arbiter || :
    # It can wait long for its disks. vigild waits for it.
    systemctl --no-block try-restart vigil-sbd || :
    [ "$was_running" != active ] || systemctl start vigild || :
    # Killed, not stopped: what runs goes on, and the new version finds it.
    ! systemctl is-active --quiet vigil-remote || systemctl kill --signal=KILL --kill-who=main vigil-remote || :
fi

%posttrans pacemaker
# rpm has erased Pacemaker's files by now, but does not know the copies that a takeover has kept.
for command in $(grep -v ^corosync /usr/lib/vigil/shared); do rm -f "/usr/sbin/$command.before-vigil"; done
/usr/lib/vigil/bin/crm takeover commands

%preun pacemaker
# A node of Vigil still needs its commands, and Pacemaker must not start beside it.
[ "$1" != 0 ] || [ -e /etc/vigil/vigil.toml ] || [ -e /etc/vigil/remote.pem ] || /usr/lib/vigil/bin/crm takeover commands --back || :

%files pacemaker
/usr/libexec/pacemaker
/usr/lib/ocf/resource.d/pacemaker

%files
%dir /etc/vigil
%config(noreplace) /etc/logrotate.d/vigil
%config(noreplace) /etc/pam.d/vigil
/usr/lib/vigil
/usr/lib/ocf/resource.d/vigil
/usr/bin/vigil*
%{_unitdir}/vigil*.service
%{_unitdir}/dlm.service.d
/usr/share/bash-completion/completions/vigil
/usr/share/zsh/site-functions/_vigil
/usr/share/man/man*/vigil*
/usr/share/vigil
/usr/share/ansible/roles/vigil
/usr/share/doc/vigil
