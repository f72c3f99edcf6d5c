#!/usr/bin/env bash
# Builds the Debian guest of `make test-machine`: DIR/disk.img and DIR/vmlinuz. It needs root.
# The guest has systemd, Python and Node.js, and nothing of magne-actors.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin
umask 022

out=${1:?usage: $0 DIR}
here=$(dirname "$0")
tree=$out/tree
trap 'rm -rf --one-file-system "$tree"' EXIT

# Where apt has no source of Debian's, as on Ubuntu, debootstrap uses its default mirror.
# shellcheck disable=SC2016 # apt expands $(REPO_URI)
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
debootstrap --variant=minbase --keyring=/usr/share/keyrings/debian-archive-keyring.gpg \
	--include=systemd-sysv,dbus,kmod,libnss-systemd,python3-venv,python3-pika,nodejs \
	trixie "$tree" ${mirror:+"${mirror%/}"}

# The cloud kernel has NVMe and ext4 built in, so the guest needs no initrd or udev.
kernel=$(chroot "$tree" apt-cache depends linux-image-cloud-amd64 | awk '$1 == "Depends:" && /linux-image/ {print $2}')
chroot "$tree" sh -c "cd /var/cache/apt/archives && apt-get download $kernel"
dpkg-deb --fsys-tarfile "$tree/var/cache/apt/archives/$kernel"_*.deb | tar -xO --wildcards './boot/vmlinuz-*' >"$out/vmlinuz"
# The broker looks up its clients' users with sock_diag. As on any Debian, the kernel loads these modules when it is asked.
dpkg-deb --fsys-tarfile "$tree/var/cache/apt/archives/$kernel"_*.deb |
	tar -x -C "$tree" --keep-directory-symlink --wildcards '*/inet_diag.ko*' '*/tcp_diag.ko*'
chroot "$tree" depmod "$(basename "$tree"/usr/lib/modules/*)"

# Creating this under emulation would take a minute. It sees Debian's pika, because the guest has no network.
chroot "$tree" python3 -m venv --system-site-packages /srv/shop/releases/1/.venv

install -m 755 "$here/serial-shell.sh" "$tree/usr/local/bin/serial-shell"
cat >"$tree/etc/systemd/system/serial-shell.service" <<'UNIT'
[Service]
User=root
WorkingDirectory=~
ExecStart=/usr/local/bin/serial-shell

[Install]
WantedBy=multi-user.target
UNIT
chroot "$tree" systemctl enable serial-shell.service
# The guest has no udev for a login prompt and hardly any modules, and timers would take CPU time from the trial.
chroot "$tree" systemctl mask getty.target timers.target systemd-modules-load.service
echo guest >"$tree/etc/hostname"
echo '127.0.0.1 localhost guest' >"$tree/etc/hosts"

chroot "$tree" apt-get clean
rm -rf "$tree"/var/lib/apt/lists/*_* "$tree"/usr/share/{doc,locale,man}/*
mke2fs -q -t ext4 -d "$tree" "$out/disk.img" 2G
