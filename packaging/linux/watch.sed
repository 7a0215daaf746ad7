# Turns the packages' kcoord.service into kcoord-watch.service. Both have the same settings and data, so a watch can go on
# to coordinate. The units have no Conflicts=, because the start of a watch must not stop a coordinator.
s|unit of kcoord\.|unit of `kcoord watch`.|
s|systemctl edit kcoord|&-watch|
s|^Description=.*|Description=kcoord, history and lag for the consumer groups of Apache Kafka|
/^ExecStart=/s| serve | watch |
