#!/bin/sh
# Stops kcoord if the package is removed. For an upgrade, dpkg passes "upgrade" and rpm passes 1.
set -e
case $1 in
remove | 0)
  # A broker that is tied to its sidecar would stop, and could not start again.
  tied=$([ ! -d /run/systemd/system ] || systemctl show --value --property BoundBy kcoord.service || true)
  # systemd does not know a new drop-in yet, and does not run in a chroot.
  if [ -z "$tied" ] && grep -qs '^BindsTo=kcoord.service' /etc/systemd/system/*.service.d/kcoord.conf; then
    tied='a broker'
  fi
  if [ -n "$tied" ]; then
    echo "kcoord: $tied would stop with kcoord: first follow https://github.com/kcoord/kcoord/blob/main/docs/start/production.md#6-remove-kcoord" >&2
    exit 1
  fi
  [ ! -d /run/systemd/system ] || systemctl stop kcoord.socket kcoord.service kcoord-watch.service
  ! command -v systemctl >/dev/null || systemctl --no-reload disable kcoord.socket kcoord.service kcoord-watch.service || true
  ;;
esac
