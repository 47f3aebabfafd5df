# rpm.ts writes the files, and defines warden_version, warden_files and warden_preinst.
# Stripping would damage the executable, which embeds the program.
%global __os_install_post %{nil}
%global debug_package %{nil}
# The build ID is that of Node, and would conflict with other packages that embed it.
%global _build_id_links none
# Every rpm reads gzip, so an old system reports its C library as the obstacle.
%global _binary_payload w6.gzdio
%global _binary_filedigest_algorithm 8
%global _buildhost localhost
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1

Name: etcd-warden
Version: %{warden_version}
Release: 1
Summary: Backs up, restores and maintains etcd clusters
License: Apache-2.0
# The Node binary needs these libraries. Distributions name their packages differently.
AutoReqProv: no
Requires: libc.so.6(GLIBC_2.28)(64bit), libgcc_s.so.1()(64bit), libstdc++.so.6()(64bit)

%description
A daemon and a CLI. They take verified backups to local directories and object
stores, restore clusters from them, and keep members within their quota.

%install
mkdir -p "%{buildroot}"
cp -al "%{warden_files}" "%{buildroot}/usr"

%files
%defattr(-,root,root,-)
/usr/bin/etcd-warden
/usr/lib/systemd/system/*
/usr/share/etcd-warden
/usr/share/bash-completion/completions/*
/usr/share/fish/vendor_completions.d/*
/usr/share/zsh/site-functions/*
%doc /usr/share/doc/etcd-warden
%doc /usr/share/man/man1/*
%license /usr/share/licenses/etcd-warden

%pre -f %{warden_preinst}

%preun
# In each script, $1 is the number of versions that are installed afterwards.
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
  # `etcd-warden init` writes the path unit, and an upgrade may have kept the backup timer.
  for unit in /etc/systemd/system/etcd-warden-certificates.path /etc/systemd/system/etcd-warden-backup.* /usr/local/lib/systemd/system/etcd-warden-backup.* \
    /usr/lib/systemd/system/etcd-warden*.timer /usr/lib/systemd/system/etcd-warden*.service; do
    if [ -f "$unit" ]; then systemctl disable --now "${unit##*/}" || true; fi
  done
fi

%postun
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi

%posttrans
# Installing does not start the service: the administrator must first configure which etcd to back up.
# A running daemon is restarted with the new binary.
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
  systemctl try-restart etcd-warden.service || true
fi
