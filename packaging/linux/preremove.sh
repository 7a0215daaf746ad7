#!/bin/sh
# Stops kcoord if the package is removed. For an upgrade, dpkg passes "upgrade" and rpm passes 1.
set -e
case $1 in
remove | 0)
  # A broker that is tied to its sidecar would lose its clients' port, and its guard.
  for tie in /etc/systemd/system/*.service.d/kcoord.conf /etc/systemd/system/*.service.d/kcoord-move.conf; do
    grep -qs 'kcoord\.service\|--before-broker' "$tie" || continue
    echo "kcoord: $(basename "${tie%.d/*}") needs kcoord: first follow https://github.com/kcoord/kcoord/blob/main/docs/start/production.md#6-remove-kcoord" >&2
    exit 1
  done
  [ ! -d /run/systemd/system ] || systemctl stop kcoord.socket kcoord.service kcoord-watch.service
  ! command -v systemctl >/dev/null || systemctl --no-reload disable kcoord.socket kcoord.service kcoord-watch.service || true
  ;;
esac
