# The deb and the rpm. scripts/package-linux.sh runs nfpm in a copy of this folder, to which it adds the other files.
name: kcoord
arch: ${ARCH}
version: ${VERSION}
version_schema: none
section: net
maintainer: The kcoord authors
homepage: https://github.com/kcoord/kcoord
license: Apache-2.0
description: |-
  Group and transaction coordinator for Apache Kafka
  kcoord runs in front of Kafka brokers. It answers requests about consumer
  groups, committed offsets and transactions, and forwards all other requests.

# No package owns /var/lib/kcoord, so no package manager deletes it. Each file has a mode, because the umask of the
# checkout must not matter.
contents:
  - {src: kcoord, dst: /usr/bin/kcoord, file_info: {mode: 0755}}
  - {src: kcoord.service, dst: /usr/lib/systemd/system/kcoord.service, file_info: {mode: 0644}}
  - {src: kcoord-watch.service, dst: /usr/lib/systemd/system/kcoord-watch.service, file_info: {mode: 0644}}
  - {src: kcoord.socket, dst: /usr/lib/systemd/system/kcoord.socket, file_info: {mode: 0644}}
  - {src: sidecar/kafka.service.d/kcoord.conf, dst: /usr/share/kcoord/sidecar/kafka.service.d/kcoord.conf, file_info: {mode: 0644}}
  - {src: sidecar/kcoord.service.d/kafka.conf, dst: /usr/share/kcoord/sidecar/kcoord.service.d/kafka.conf, file_info: {mode: 0644}}
  - {src: sidecar/kcoord-guard.service, dst: /usr/share/kcoord/sidecar/kcoord-guard.service, file_info: {mode: 0644}}
  - {src: alerts.yaml, dst: /usr/share/kcoord/alerts.yaml, file_info: {mode: 0644}}
  - {src: grafana-dashboard.json, dst: /usr/share/kcoord/grafana-dashboard.json, file_info: {mode: 0644}}
  - {dst: /etc/kcoord, type: dir, file_info: {mode: 0750, group: kcoord}}
  - {src: kcoord.yaml, dst: /etc/kcoord/kcoord.yaml, type: config|noreplace, file_info: {mode: 0640, group: kcoord}}
  - {src: completion.bash, dst: /usr/share/bash-completion/completions/kcoord, file_info: {mode: 0644}}
  - {src: completion.fish, dst: /usr/share/fish/vendor_completions.d/kcoord.fish, file_info: {mode: 0644}}

  - {packager: deb, src: completion.zsh, dst: /usr/share/zsh/vendor-completions/_kcoord, file_info: {mode: 0644}}
  - {packager: deb, src: LICENSE, dst: /usr/share/doc/kcoord/copyright, file_info: {mode: 0644}}
  - {packager: deb, src: needrestart.conf, dst: /etc/needrestart/conf.d/kcoord.conf, type: config, file_info: {mode: 0644}}

  - {packager: rpm, src: completion.zsh, dst: /usr/share/zsh/site-functions/_kcoord, file_info: {mode: 0644}}
  - {packager: rpm, dst: /usr/share/licenses/kcoord, type: dir, file_info: {mode: 0755}}
  - {packager: rpm, src: LICENSE, dst: /usr/share/licenses/kcoord/LICENSE, type: license, file_info: {mode: 0644}}

scripts:
  preinstall: preinstall.sh
  postinstall: postinstall.sh
  preremove: preremove.sh
  postremove: postremove.sh

# The scripts need useradd, and the unit's ExecReload needs /bin/kill.
deb:
  predepends: [passwd]
rpm:
  buildhost: localhost # not the real name, which would make each build different
overrides:
  deb:
    depends: [procps]
  rpm:
    depends: [/usr/sbin/useradd]
