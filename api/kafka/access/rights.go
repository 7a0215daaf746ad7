package access

import (
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Right is an operation on a type of resource.
type Right uint8

// The rights that kcoord can ask for. Txn stands for a transactional id.
const (
	GroupRead Right = iota
	GroupDescribe
	GroupDelete
	GroupDescribeConfigs
	GroupAlterConfigs
	TxnWrite
	TxnDescribe
	TopicRead
	TopicWrite
	TopicDescribe
	ClusterDescribe
	ClusterAlter
	ClusterAction
	rightCount
)

// Cluster is the resource name for rights on the cluster.
const Cluster = "kafka-cluster"

// Denial is the error for a missing right, with Kafka's code and message.
type Denial struct {
	Code    int16
	Message string
}

func (d *Denial) Error() string { return d.Message }

var (
	groupDenial   = &Denial{kerr.GroupAuthorizationFailed.Code, "Group authorization failed."}
	txnDenial     = &Denial{kerr.TransactionalIDAuthorizationFailed.Code, "Transactional Id authorization failed."}
	topicDenial   = &Denial{kerr.TopicAuthorizationFailed.Code, "Topic authorization failed."}
	clusterDenial = &Denial{kerr.ClusterAuthorizationFailed.Code, "Cluster authorization failed."}
)

var rights = [rightCount]struct {
	name   string
	denial *Denial
	probes []probe // a later probe gets the names that the earlier ones have left undecided
}{
	GroupRead:            {"Group READ", groupDenial, []probe{heartbeat}},
	GroupDescribe:        {"Group DESCRIBE", groupDenial, []probe{offsetFetch}},
	GroupDelete:          {"Group DELETE", groupDenial, []probe{deleteOperation, offsetDelete}},
	GroupDescribeConfigs: {"Group DESCRIBE_CONFIGS", groupDenial, []probe{describeConfigs}},
	GroupAlterConfigs:    {"Group ALTER_CONFIGS", groupDenial, []probe{alterConfigs}},
	TxnWrite:             {"TransactionalId WRITE", txnDenial, []probe{endTxn}},
	TxnDescribe:          {"TransactionalId DESCRIBE", txnDenial, []probe{describeTransactions}},
	TopicRead:            {"Topic READ", topicDenial, []probe{describeProducers, consumerFetch}},
	TopicWrite:           {"Topic WRITE", topicDenial, []probe{produce}},
	TopicDescribe:        {"Topic DESCRIBE", topicDenial, []probe{listOffsets}},
	ClusterDescribe:      {"Cluster DESCRIBE", clusterDenial, []probe{clusterOperations}},
	ClusterAlter:         {"Cluster ALTER", clusterDenial, []probe{updateFeatures, alterOperation}},
	ClusterAction:        {"Cluster CLUSTER_ACTION", clusterDenial, []probe{replicaFetch}},
}

func (r Right) String() string { return rights[r].name }

// Denial returns the error for a client that lacks the right.
func (r Right) Denial() *Denial { return rights[r].denial }

// Authorizer knows the rights of one client.
type Authorizer interface {
	// Denied returns the names on which the client lacks a right. After an error, the connection must be closed.
	Denied(r Right, names []string) (map[string]bool, error)
}

// ErrUndecided means that the broker's response neither grants nor denies a right.
var ErrUndecided = errors.New("the broker's response does not show whether the client is authorized")

// A request that tests a right contains at most maxBatch names. No more names are added once their total size reaches
// maxBatchBytes.
const (
	maxBatch      = 500
	maxBatchBytes = 64 << 10
)

// Allowed asks the broker whether the client has a right on one resource.
func Allowed(b Broker, r Right, name string) (bool, error) {
	allowed, err := decide(b, r, []string{name})
	return allowed[name], err
}

// decide asks the broker for a right on several resources. The names must be unique.
func decide(b Broker, r Right, names []string) (allowed map[string]bool, err error) {
	allowed = make(map[string]bool, len(names))
	for batch := range batches(names) {
		if err := decideBatch(b, r, batch, allowed); err != nil {
			return nil, fmt.Errorf("asking for %s: %w", r, err)
		}
	}
	return allowed, nil
}

// batches splits a copy of the names into one batch for each test request. It leaves out names that are too long or are invalid
// UTF-8, because they would change on the way to the broker. So these names are always denied.
func batches(names []string) iter.Seq[[]string] {
	return func(yield func([]string) bool) {
		rest := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return len(name) > math.MaxInt16 || !utf8.ValidString(name) })
		for len(rest) > 0 {
			n := 0
			for size := 0; n < min(len(rest), maxBatch) && size < maxBatchBytes; n++ {
				size += len(rest[n])
			}
			if !yield(rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

// decideBatch asks the broker whether the client has the right r on each of the names, and stores the answers in allowed. It
// fails if a name remains undecided.
func decideBatch(b Broker, r Right, names []string, allowed map[string]bool) error {
	got := codes{}
	for _, p := range rights[r].probes {
		clear(got)
		if err := p.ask(b, names, got); err != nil {
			return err
		}
		names = slices.DeleteFunc(names, func(name string) (isDecided bool) {
			code, isAnswered := got[name]
			allowed[name] = isAnswered && p.proves(name, code)
			return allowed[name] || p.isOptional || isAnswered && code == p.denial.Code
		})
		if len(names) == 0 {
			return nil
		}
	}
	if code, isAnswered := got[names[0]]; isAnswered {
		return fmt.Errorf("%w: %.100q has error code %d; see the broker's log", ErrUndecided, names[0], code)
	}
	return fmt.Errorf("%w: %.100q is missing", ErrUndecided, names[0])
}

// Principal asks the broker for the client's principal, such as "User:alice". It returns "" if the broker does not name
// it. The broker must serve CreateDelegationToken, but tokens need not be enabled.
func Principal(b Broker) (string, error) {
	// The renewer has an invalid principal type, so the broker refuses the request and creates no token. But the response still
	// names the owner that the token would have had, which is the client's principal.
	renewers := []kmsg.CreateDelegationTokenRequestRenewer{{PrincipalType: nobody, PrincipalName: nobody}}
	resp, err := send[*kmsg.CreateDelegationTokenResponse](b, &kmsg.CreateDelegationTokenRequest{Version: 1, Renewers: renewers, MaxLifetimeMillis: 1})
	if err != nil {
		return "", fmt.Errorf("asking for the principal: %w", err)
	}
	if resp.ErrorCode != kerr.InvalidPrincipalType.Code && resp.ErrorCode != kerr.DelegationTokenRequestNotAllowed.Code {
		return "", nil // with any other error code, the response names User:ANONYMOUS and not the client
	}
	return resp.PrincipalType + ":" + resp.PrincipalName, nil
}
