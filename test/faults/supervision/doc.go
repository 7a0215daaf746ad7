// Package supervision checks that groups continue when a sidecar fails. Kafka does not notice that, so the guard in
// packaging/sidecar and the probes in packaging/helm/examples stop the sidecar's broker.
//
//	go test ./test/faults/supervision                        the intervals in these files add up to at most 15 s
//	go test -v -tags kafka,full ./test/faults/supervision    real brokers and sidecars; logs the pause after each fault
//
// The real processes are a data broker and three coordinator brokers, with the settings of sidecar.yaml. One
// sidecar crashes, hangs, cannot start, is cut off, and is stopped by an operator. It leads the quorum before each fault.
//
// One test gives each coordinator broker a real systemd. That is a user manager with its own units, cgroup, mounts and
// process ids, so the test needs root on Linux, and the programs systemctl, unshare and nsenter. In the other test, a
// stand-in for the kubelet runs the example's probes.
//
// # What counts as a failure
//
//   - A group does not commit again after a fault.
//   - A broker keeps running while its sidecar cannot start.
//   - The sidecar or the broker does not come back, or the broker does not rejoin the in-sync replicas.
//   - A healthy sidecar or its broker is restarted, even if the quorum has no majority and the other brokers are down.
package supervision
