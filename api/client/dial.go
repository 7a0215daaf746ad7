package client

import (
	"context"
	"crypto/tls"
	"errors"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// Credentials secure a connection to the admin API. The zero value fits an unprotected API on loopback.
type Credentials struct {
	TLS   *tls.Config // nil: no TLS, so the network can read the token
	Token string      // from "kcoord token create", or ""
}

// ErrMalformedToken means that a token cannot be sent in a header.
var ErrMalformedToken = errors.New("client: a token must be one line of printable ASCII characters")

// maxResponse is the size of kcoord's largest response. The default of gRPC is too small for a long list of groups.
const maxResponse = 128 << 20

// Dial returns a connection to the admin API at HOST:PORT. Like grpc.NewClient, it connects with the first call.
// It accepts responses of up to 128 MiB, unless an option sets another limit.
func Dial(address string, c Credentials, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	if strings.ContainsFunc(c.Token, func(r rune) bool { return r < ' ' || r > '~' }) {
		return nil, ErrMalformedToken
	}
	transport := insecure.NewCredentials()
	if c.TLS != nil {
		transport = credentials.NewTLS(c.TLS)
	}
	own := []grpc.DialOption{grpc.WithTransportCredentials(transport), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponse))}
	if c.Token != "" {
		own = append(own, grpc.WithPerRPCCredentials(bearer(c.Token)))
	}
	return grpc.NewClient(address, append(own, options...)...)
}

// bearer adds a token to each call.
type bearer string

func (b bearer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(b)}, nil
}

func (bearer) RequireTransportSecurity() bool { return false }
