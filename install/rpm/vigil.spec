# `make dist` packs its self-contained tree with this file, and names that folder in the macro `staged`.
#
# For the system's Python, in a checkout after `make setup`:  rpmbuild -bb --define "checkout $PWD" install/rpm/vigil.spec
# Where /usr/bin/python3 is older than 3.15, put PACKAGE_PYTHON=/usr/bin/python3.15 before the command.
%global interpreter %(readlink -f "${PACKAGE_PYTHON:-/usr/bin/python3}")
%global pacemaker_version %(%{checkout}/install/pacemaker/version)
# install/stage has finished the files, and they may be for another processor. rpmbuild must not change them.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_filedigest_algorithm 8
%global scripts /usr/share/vigil/scripts

Name:           vigil
Version:        %(sed -n 's/^version = "\(.*\)"/\1/p' %{checkout}/pyproject.toml)
Release:        1%{?dist}
Summary:        Keeps services running on a set of machines
License:        Apache-2.0
AutoReqProv:    no
%if %{undefined staged}
Requires:       %{interpreter}
%else
Requires:       libc.so.6(GLIBC_2.26)(64bit)
%endif
Requires:       libstdc++.so.6()(64bit), libpam.so.0()(64bit), (iproute or iproute2), /usr/sbin/useradd
Recommends:     resource-agents, (fence-agents-all or fence-agents), nftables, rsync, restic
Suggests:       bird

%description
Vigil notices dead nodes and failed services, makes sure that a lost node is really off, and starts the service elsewhere. It reads and writes the
Pacemaker CIB, runs OCF, LSB and systemd agents and the existing fence agents, and is driven by a shell like crmsh.

%package pacemaker
Summary:        Vigil in Pacemaker's place
AutoReqProv:    no
# pacemaker-cli has ocf:pacemaker:ping and Pacemaker's other agents, which may be running. Only the daemons go.
Requires:       vigil = %{version}-%{release}, pacemaker-cli
Provides:       pacemaker = %{pacemaker_version}, pcmk-cluster-manager = %{pacemaker_version}
Conflicts:      pacemaker, pacemaker-remote

%description pacemaker
Puts Vigil's commands into /usr/sbin, and satisfies the packages that depend on Pacemaker.

%install
cd %{checkout}
%if %{defined staged}
mkdir -p %{buildroot}
cp -a %{staged}/. %{buildroot}
%else
PACKAGE_PYTHON=%{interpreter} install/stage %{buildroot}
%endif
# The package owns each file, and each folder that is named after it.
find %{buildroot} -mindepth 1 \( ! -type d -o -name vigil \) -prune -printf '/%%P\n' |
    sed -e 's|^/etc/vigil$|%%dir &|' -e 's|^/etc/|%%config(noreplace) &|' > %{_builddir}/vigil.files
install -D -m 644 /dev/null %{buildroot}/etc/pam.d/vigil
install/pacemaker/stage %{buildroot} /usr/libexec/pacemaker

%pre
%include %{checkout}/install/scripts/before-upgrade

%preun
[ "$1" != 0 ] || %{scripts}/before-removal || exit
rm -f /usr/lib/vigil/lib/python3*/site-packages/agents/common/process/__pycache__/*.methods

%postun
# After a downgrade to 0.6.0, nothing would ever remove the guards of protected units.
[ "$1" = 0 ] || grep -qs zzz-guard %{scripts}/before-removal || rm -f /etc/systemd/system/*.d/zzz-guard.from-vigil.conf

%posttrans
# Only now are the files of the earlier version gone. Those of `crm cluster install` are the package's.
rm -f /usr/share/vigil/installed*
%{scripts}/choose-pam
%{scripts}/after-install && %{scripts}/after-upgrade

%triggerin -- pacemaker, pacemaker-cli, corosync
# rpm has no diversions: it has just written these packages' commands over the links of a takeover.
! grep -qs '^# Written by crm takeover' /etc/systemd/system/pacemaker.service || /usr/lib/vigil/bin/crm takeover commands || :

%posttrans pacemaker
# rpm has erased Pacemaker's daemon by now, but does not know the copy that a takeover has kept.
rm -f /usr/sbin/pacemakerd.before-vigil
/usr/lib/vigil/bin/crm takeover commands

%preun pacemaker
# A node of Vigil still needs its commands, and Pacemaker must not start beside it.
[ "$1" != 0 ] || [ -e /etc/vigil/vigil.toml ] || [ -e /etc/vigil/remote.pem ] || /usr/lib/vigil/bin/crm takeover commands --back || :

%files pacemaker
/usr/libexec/pacemaker
/usr/lib/ocf/resource.d/pacemaker/*

%files -f %{_builddir}/vigil.files
%ghost %config(noreplace) /etc/pam.d/vigil
