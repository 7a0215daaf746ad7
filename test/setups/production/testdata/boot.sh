#!/bin/sh
# Boots a machine: boot.sh NAME EMPTY-FOLDER FILES FOLDER-TO-SHARE
#
# It runs as process 1 of new namespaces. The root is an overlay of this computer's, with FILES copied over it. systemd knows
# none of the computer's units, has no disks, and can write to neither /sys nor /proc/sys.
set -eu
[ $$ = 1 ] || { echo 'boot.sh: this needs new namespaces' >&2; exit 1; }
name=$1 folder=$2 files=$3 shared=$4
hostname "$name"
mount -t tmpfs tmpfs "$folder"
cd "$folder"
mkdir -m 755 upper work root upper/outside shared-upper shared-work
mount -t overlay overlay -o lowerdir=/,upperdir=upper,workdir=work root
cd root
pivot_root . outside

mount -t proc proc /proc
mount --bind -o ro /proc/sys /proc/sys
mount -t sysfs -o ro sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
for empty in /dev /run /tmp /root /home /etc/kafka /etc/dpkg/dpkg.cfg.d /etc/apt/sources.list.d /var/lib/apt/lists; do
  mkdir -p $empty
  mount -t tmpfs -o mode=755 tmpfs $empty
done
chmod 1777 /tmp
for device in null zero full random urandom tty; do
  touch /dev/$device
  mount --bind /outside/dev/$device /dev/$device
done
mkdir /dev/pts /dev/shm /dev/mqueue /dev/hugepages
mount -t devpts -o newinstance,ptmxmode=666 devpts /dev/pts
ln -s pts/ptmx /dev/ptmx
ln -s /proc/self/fd /dev/fd
mkdir -p "$shared"
mount -t overlay overlay -o "lowerdir=/outside$shared,upperdir=/outside$folder/shared-upper,workdir=/outside$folder/shared-work" "$shared"
chmod a+rx "$shared"/*/

# Only the journal stays. The empty targets are those that other units expect.
units=/usr/lib/systemd/system
mkdir /run/kept
cp $units/systemd-journald.service $units/systemd-journald.socket $units/systemd-journald-dev-log.socket /run/kept
rm -rf $units $units-generators /etc/systemd/system /etc/kcoord /var/lib/kcoord /var/lib/kafka /var/log/journal
mv /run/kept $units
for target in sysinit basic sockets network-online; do echo '[Unit]' >$units/$target.target; done
printf '[Unit]\nWants=systemd-journald.service\n' >$units/multi-user.target
printf '[Journal]\nReadKMsg=no\nAudit=\n' >/etc/systemd/journald.conf
echo "$name" >/etc/hostname
cp -R "/outside$files/." /
broker_folder=$(find "/outside$files" -name server.properties -printf /%P | xargs -r dirname)
umount -l /outside

id operator >/dev/null 2>&1 || useradd --gid users --home-dir /home/operator operator
mkdir -p /home/operator
chown -R operator /home/operator
echo 'operator ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/operator
id kafka >/dev/null 2>&1 || useradd --system --user-group kafka
chgrp -R kafka "${broker_folder:=/etc/kafka}"
chmod -R o= "$broker_folder"
exec env -i container=other /usr/lib/systemd/systemd --unit=multi-user.target --log-target=journal
