#!/bin/sh
# Never starts or restarts kcoord: it needs settings first, and the nodes of a quorum must restart one at a time.
set -e
[ "$1" != abort-remove ] || exit 0 # dpkg undoes a refused removal
# systemd would create the folder at the first start, but `kcoord storage format` needs it earlier.
[ -e /var/lib/kcoord ] || [ -L /var/lib/kcoord ] || install -d -o kcoord -g kcoord -m 0700 /var/lib/kcoord

if [ -e /etc/systemd/system/kcoord.service ] && grep -q /usr/local/bin/kcoord /etc/systemd/system/kcoord.service; then
  echo 'kcoord: /etc/systemd/system/kcoord.service still runs /usr/local/bin/kcoord: remove both to use this package'
fi
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
  if [ -n "$(systemctl show --value --property=BoundBy kcoord.service)" ]; then
    echo 'kcoord: a restart of kcoord still restarts the broker: first repeat your "kcoord init" command, without --account-password-file'
  fi
  if systemctl --quiet is-active kcoord.service; then
    echo 'kcoord: the old version still runs: run "systemctl restart kcoord", in a quorum on one node at a time'
  elif systemctl --quiet is-active kcoord-watch.service; then
    echo 'kcoord: the old version still runs: run "systemctl restart kcoord-watch"'
  fi
fi
