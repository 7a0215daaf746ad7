package admin

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/internal/net/localuser"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

// Access says who may call the API. With tokens, each call needs a token, and gets the token's role. With mutual TLS and no
// tokens, each call needs a certificate, and gets the role write. See AdmitsOperators for the callers that need no credentials.
// The zero value allows everything.
type Access struct {
	TLS    *tls.Config // nil: no TLS
	Tokens *Tokens     // may be nil
	// AsksKernel makes the server refuse callers without credentials, unless they are local operators and AdmitsOperators is
	// true. The server asks the kernel which local user has opened the connection: see localuser.User.IsOperator. The connections
	// must come from localuser.Listen.
	AsksKernel bool

	// OnAdmit gets the remote address of each call that passes authentication. It may be nil.
	OnAdmit func(net.Addr)
}

// HasCredentials reports whether callers can identify themselves with tokens or certificates.
func (a Access) HasCredentials() bool { return a.Tokens != nil || a.NeedsCertificates() }

// NeedsCertificates reports whether the API uses mutual TLS.
func (a Access) NeedsCertificates() bool { return a.TLS != nil && a.TLS.ClientAuth != tls.NoClientCert }

// AdmitsOperators reports whether the operators of this machine get the role "write" without credentials. They lose this access
// if any token has the role "write". Read-only tokens, such as one for Prometheus, do not affect it.
func (a Access) AdmitsOperators() bool {
	return a.AsksKernel && !a.NeedsCertificates() && (a.Tokens == nil || !a.Tokens.HasWriter())
}

// serverOptions turns on TLS, and limits the memory and the time that an unauthenticated connection can use.
func (a Access) serverOptions() []grpc.ServerOption {
	options := []grpc.ServerOption{grpc.ConnectionTimeout(10 * time.Second), grpc.MaxHeaderListSize(8 << 10)}
	if a.TLS != nil {
		options = append(options, grpc.Creds(credentials.NewTLS(a.TLS)))
	}
	if a.HasCredentials() || a.AsksKernel {
		options = append(options, grpc.MaxConcurrentStreams(128))
	}
	return options
}

// identity is the result of authentication.
type identity struct {
	principal   string         // the name from the caller's token or certificate; "" if it has neither
	local       localuser.User // the zero value unless the kernel has identified the caller
	mayWrite    bool
	isForwarded bool // another node has checked the caller
}

type identityKey struct{}

func identityOf(ctx context.Context) identity {
	id, _ := ctx.Value(identityKey{}).(identity)
	return id
}

var (
	errNoToken       = status.Error(codes.Unauthenticated, "the admin API needs a token: set KCOORD_TOKEN")
	errUnknownToken  = status.Error(codes.Unauthenticated, "the token is unknown or revoked: set KCOORD_TOKEN to a token whose hash is in admin.tokens.file")
	errNoCertificate = status.Error(codes.Unauthenticated, "the admin API needs a client certificate that it trusts: set --tls-cert")
)

// Admit returns a gRPC error unless the caller has the role read. The context must carry the peer and the metadata, as that of a
// gRPC call does.
func (a Access) Admit(ctx context.Context) error {
	_, _, err := a.identify(ctx)
	return err
}

// authenticate identifies the client of a call. The returned context ends when the client's token is revoked.
func (a Access) authenticate(ctx context.Context) (id identity, valid context.Context, err error) {
	if id, valid, err = a.identify(ctx); err == nil && a.OnAdmit != nil {
		client, _ := peer.FromContext(ctx)
		a.OnAdmit(client.Addr)
	}
	return id, valid, err
}

func (a Access) identify(ctx context.Context) (identity, context.Context, error) {
	client, _ := peer.FromContext(ctx)
	scheme, secret, _ := strings.Cut(header(ctx, "authorization"), " ")
	switch hasToken := strings.EqualFold(scheme, "Bearer") && secret != ""; {
	case a.Tokens != nil && hasToken:
		if t, ok := a.Tokens.find(secret); ok {
			return t.identity, t.valid, nil
		}
		return identity{}, nil, errUnknownToken
	case a.AdmitsOperators():
		u, err := localuser.OperatorAt(client.Addr)
		if err != nil {
			return identity{}, nil, a.refusal(err)
		}
		return identity{local: u, mayWrite: true}, context.Background(), nil
	case a.Tokens != nil:
		return identity{}, nil, errNoToken
	case a.NeedsCertificates():
		info, _ := client.AuthInfo.(credentials.TLSInfo)
		if len(info.State.VerifiedChains) == 0 {
			return identity{}, nil, errNoCertificate
		}
		return identity{principal: ssl.Principal(info.State.VerifiedChains[0][0]), mayWrite: true}, context.Background(), nil
	}
	return identity{mayWrite: true}, context.Background(), nil
}

// refusal tells a refused caller how to get access.
func (a Access) refusal(cause error) error {
	_, isKnown := errors.AsType[localuser.NotOperatorError](cause)
	switch {
	case isKnown:
		return status.Error(codes.Unauthenticated, cause.Error())
	case a.Tokens != nil:
		return errNoToken
	}
	return status.Errorf(codes.Unauthenticated, "%s, so it needs a token: see https://github.com/kcoord/kcoord/blob/main/docs/operate/security.md#create-tokens", cause)
}

// header returns the first value of a key in a call's metadata, or "".
func header(ctx context.Context, key string) string {
	if values := metadata.ValueFromIncomingContext(ctx, key); len(values) > 0 {
		return values[0]
	}
	return ""
}

// readMethods contains the methods that the role read may call. All others need the role write.
var readMethods = map[string]bool{
	adminpb.Clients_ListClients_FullMethodName:                      true,
	adminpb.Clients_ListOldClients_FullMethodName:                   true,
	adminpb.Cures_PlanCure_FullMethodName:                           true,
	adminpb.Cures_PlanDismissal_FullMethodName:                      true,
	adminpb.Node_DescribeNode_FullMethodName:                        true,
	adminpb.Groups_ListGroups_FullMethodName:                        true,
	adminpb.Groups_DescribeGroups_FullMethodName:                    true,
	adminpb.Groups_WatchGroup_FullMethodName:                        true,
	adminpb.Groups_ListQuarantined_FullMethodName:                   true,
	adminpb.History_ListGroupEvents_FullMethodName:                  true,
	adminpb.History_ListEvents_FullMethodName:                       true,
	adminpb.History_ListDeletedGroups_FullMethodName:                true,
	adminpb.History_PlanRestore_FullMethodName:                      true,
	adminpb.History_PlanRestores_FullMethodName:                     true,
	adminpb.Lags_ListGroupLag_FullMethodName:                        true,
	adminpb.Lags_SurveyGroups_FullMethodName:                        true,
	adminpb.MemberChecks_ListMemberChecks_FullMethodName:            true,
	adminpb.Moves_DescribeNewNames_FullMethodName:                   true,
	adminpb.Moves_PlanMoves_FullMethodName:                          true,
	adminpb.Offsets_CheckOffsets_FullMethodName:                     true,
	adminpb.Offsets_ListOffsets_FullMethodName:                      true,
	adminpb.Offsets_PlanOffsets_FullMethodName:                      true,
	adminpb.Quorum_DescribeQuorum_FullMethodName:                    true,
	adminpb.Records_ListRecords_FullMethodName:                      true,
	adminpb.Status_DescribeStatus_FullMethodName:                    true,
	adminpb.Transactions_ListTransactions_FullMethodName:            true,
	adminpb.Transactions_DescribeTransactions_FullMethodName:        true,
	adminpb.Transactions_PlanAbort_FullMethodName:                   true,
	adminpb.Transactions_PlanCommit_FullMethodName:                  true,
	adminpb.Transactions_PlanRetirement_FullMethodName:              true,
	adminpb.Transactions_ListInDoubt_FullMethodName:                 true,
	adminpb.Transactions_FindHanging_FullMethodName:                 true,
	adminpb.Transactions_ExplainTransaction_FullMethodName:          true,
	adminpb.Producers_ListFences_FullMethodName:                     true,
	adminpb.Producers_ListOpenTransactions_FullMethodName:           true,
	adminpb.Transactions_ListQuarantinedTransactions_FullMethodName: true,
	adminpb.Versions_DescribeVersions_FullMethodName:                true,
	adminpb.Versions_PlanDowngrade_FullMethodName:                   true,
	adminpb.Versions_Upgrade_FullMethodName:                         true, // only as a dry run: see guardedCall.RecvMsg

	"/grpc.health.v1.Health/Check":                                   true,
	"/grpc.health.v1.Health/List":                                    true,
	"/grpc.health.v1.Health/Watch":                                   true,
	"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo":      true,
	"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": true,
}

// checkWrite returns an error if the caller may not change anything.
func (id identity) checkWrite() error {
	if id.mayWrite {
		return nil
	}
	return status.Errorf(codes.PermissionDenied, "%s may only read: use a token with the role write", id.principal)
}

// UserKey is the key of the gRPC metadata in which kcoord's commands send the name of their user.
const UserKey = "kcoord-user-bin"

// userOf returns the operating system user who made a call. If the kernel has identified the user, userOf ignores the name that
// the client sends. The exceptions are root and kcoord's own user: they may send another name, as they do under sudo. kcoord
// trusts them because they could edit its data anyway.
func userOf(ctx context.Context) string {
	claimed, verified := header(ctx, UserKey), identityOf(ctx).local
	if verified.Name == "" || verified.OwnsData() && claimed != "" {
		return claimed
	}
	return verified.Name
}

// auditCaller returns the client of a gRPC call, as audit lines show it.
func auditCaller(ctx context.Context) audit.Caller {
	c := audit.Caller{Principal: identityOf(ctx).principal, User: userOf(ctx)}
	if p, ok := peer.FromContext(ctx); ok && p.Addr != nil {
		c.Address = p.Addr.String()
	}
	return c
}
