package clienthost

import (
	"context"
	"net"
	"net/netip"
	"slices"
)

// Resolve returns the IP address of a host in Kafka's settings. If a name has several addresses, Resolve picks only one and
// prefers IPv4, like Java.
func Resolve(ctx context.Context, host string) (netip.Addr, error) {
	if addr, err := netip.ParseAddr(host); err == nil {
		return addr.Unmap(), nil
	}
	all, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return netip.Addr{}, err
	}
	i := slices.IndexFunc(all, func(a netip.Addr) bool { return a.Unmap().Is4() })
	return all[max(i, 0)].Unmap(), nil
}
