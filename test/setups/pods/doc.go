// Package pods runs the pods of the Helm chart as real kcoord processes. It needs root on Linux, and the programs helm,
// unshare and ip.
//
//	go test -tags helm ./test/setups/pods         first start, full restart, lost volumes, growing and shrinking
//	go test -tags helm,full ./test/setups/pods    also slow DNS, a recovery, a restore, an outage of the broker, and Strimzi
//
// A small stand-in does the work of the StatefulSet controller, the kubelet and the cluster's DNS server. It takes the
// output of helm template unchanged, and fails on fields that it does not know. Each container has its own mounts, with
// only the binary, its C library and the pod's volumes. Each start of a pod has a new address, which another pod may
// have had before. Each test runs in its own namespaces, and no packet leaves them.
//
// The stand-in has no scheduler, resource limits or seccomp filter, and it keeps the volumes in memory. Its load
// balancers are TCP proxies, so they hide the clients' addresses.
//
// The tests of the example for Strimzi also need Java, Maven and Python. No operator runs in them. Another stand-in gives
// real brokers the listener of the example's Kafka resource, and writes Secrets with the layout of Strimzi 1.4.
//
// # What counts as a failure
//
//   - An acknowledged offset is missing. A client in another namespace commits all the time, every second time in a
//     transaction.
//   - A pod does not become ready, or the voters differ from the pods and their volumes.
//   - A container exits by itself, fails its liveness probe, or does not shut down cleanly within the grace period.
//   - Pod 0 formats an empty volume while a pod that may have the data is down.
package pods
