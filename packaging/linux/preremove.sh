#!/bin/sh
# Stops kcoord if the package is removed. For an upgrade, dpkg passes "upgrade" and rpm passes 1.
set -e
case $1 in
remove | 0)
  # A broker that is tied to its sidecar would stop, and could not start again.
  for tie in /etc/systemd/system/*.service.d/kcoord.conf; do
    if grep -qs '^BindsTo=kcoord.service' "$tie"; then
      echo "kcoord: a broker would stop with kcoord: let it advertise its own address, delete $tie, and run systemctl daemon-reload" >&2
      exit 1
    fi
  done
  [ ! -d /run/systemd/system ] || systemctl stop kcoord.socket kcoord.service kcoord-watch.service
  ! command -v systemctl >/dev/null || systemctl --no-reload disable kcoord.socket kcoord.service kcoord-watch.service || true
  ;;
esac
