#!/bin/sh
# Stops kcoord if the package is removed. For an upgrade, dpkg passes "upgrade" and rpm passes 1.
set -e
case $1 in
remove | 0)
  [ ! -d /run/systemd/system ] || systemctl stop kcoord.socket kcoord.service kcoord-watch.service
  ! command -v systemctl >/dev/null || systemctl --no-reload disable kcoord.socket kcoord.service kcoord-watch.service || true
  ;;
esac
