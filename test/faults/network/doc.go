// Package network checks gateways whose brokers go silent, with real Kafka in network namespaces. It needs root on Linux,
// and the tags kafka and full.
package network
