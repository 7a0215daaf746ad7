package upstream

import "context"

// dialedKey is the context key of a *string, in which a dial stores the address that it connects to. Kerberos and AWS_MSK_IAM
// need the broker's host name, and the caller cannot learn it otherwise: a socket knows only the IP address, and the dial
// function chooses the broker.
type dialedKey struct{}

// withDialed returns a context in which each dial stores its host:port in addr.
func withDialed(ctx context.Context, addr *string) context.Context {
	return context.WithValue(ctx, dialedKey{}, addr)
}

func noteDialed(ctx context.Context, addr string) {
	if dialed, ok := ctx.Value(dialedKey{}).(*string); ok {
		*dialed = addr
	}
}
