//go:build kafka

package securitytest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// waitLimit is the longest time that a test waits for anything.
const waitLimit = 2 * time.Minute

// addresses maps the names of listeners to their addresses.
type addresses map[string]string

// broker is a running Kafka broker.
type broker struct {
	id             int
	at, advertised addresses
	hasACLs        bool
}

var (
	brokers   []broker
	superUser *kgo.Client // connects to the brokers directly
	admin     *kadm.Client
	scratch   string // a folder that lasts for all tests
)

func TestMain(m *testing.M) {
	err := findBrokers()
	if err == nil {
		scratch, err = os.MkdirTemp("", "kcoord-securitytest-")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer os.RemoveAll(scratch)
	m.Run()
}

// file returns the path of a file in the brokers' folder.
func file(name string) string { return filepath.Join(os.Getenv("KAFKA_HOME"), name) }

func findBrokers() (err error) {
	for id := 1; ; id++ {
		text, err := os.ReadFile(file(fmt.Sprintf("broker%d.properties", id)))
		if err != nil {
			break
		}
		settings := parsePairs(string(text), "\n", "=")
		brokers = append(brokers, broker{
			id: id, hasACLs: strings.HasSuffix(settings["authorizer.class.name"], ".StandardAuthorizer"),
			at: parsePairs(settings["listeners"], ",", "://"), advertised: parsePairs(settings["advertised.listeners"], ",", "://"),
		})
	}
	if len(brokers) == 0 {
		return errors.New("$KAFKA_HOME has no broker1.properties: run scripts/security-test.sh")
	}
	superUser, err = kgo.NewClient(patientOptions(nil, brokers[0].at["PLAINTEXT"])...)
	admin = kadm.NewClient(superUser)
	return err
}

func parsePairs(text, between, within string) map[string]string {
	pairs := map[string]string{}
	for pair := range strings.SplitSeq(text, between) {
		key, value, _ := strings.Cut(pair, within)
		pairs[key] = value
	}
	return pairs
}

var usersCreated sync.Once

// createUsers gives the users their SCRAM passwords and their rights, once for all tests.
func createUsers(t *testing.T) {
	usersCreated.Do(func() {
		for _, user := range []string{"alice", "none", "kcoord", "limited"} {
			await(t, "setting the password of "+user, func(ctx context.Context) error {
				if withSCRAM.as(user).try(brokers[0].at) == nil {
					return nil // from an earlier run
				}
				altered, err := admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: user, Password: user, Mechanism: kadm.ScramSha512, Iterations: 4096}})
				return errors.Join(err, altered.Error())
			})
		}
		for _, b := range brokers {
			await(t, "the last password at the broker", func(context.Context) error { return withSCRAM.as("limited").try(b.at) })
		}
		if brokers[0].hasACLs {
			all := kmsg.ACLOperationAll
			grant(t, "alice", onTopic("*", all), onGroup("*", all), onTransaction("*", all))
			grant(t, "kcoord", onTopic("*", kmsg.ACLOperationRead), // only the rights that docs/security.md asks for
				onCluster(kmsg.ACLOperationClusterAction), onCluster(kmsg.ACLOperationIdempotentWrite))
		}
	})
}

// right is an operation on a resource.
type right struct {
	resource  kmsg.ACLResourceType
	name      string
	operation kmsg.ACLOperation
}

func onTopic(name string, op kmsg.ACLOperation) right {
	return right{kmsg.ACLResourceTypeTopic, name, op}
}
func onGroup(name string, op kmsg.ACLOperation) right {
	return right{kmsg.ACLResourceTypeGroup, name, op}
}
func onCluster(op kmsg.ACLOperation) right {
	return right{kmsg.ACLResourceTypeCluster, "kafka-cluster", op}
}
func onTransaction(id string, op kmsg.ACLOperation) right {
	return right{kmsg.ACLResourceTypeTransactionalId, id, op}
}

// grant adds rights to a user, and waits until all brokers apply them.
func grant(t *testing.T, user string, rights ...right) {
	t.Helper()
	req := kmsg.NewPtrCreateACLsRequest()
	for _, r := range rights {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: r.resource, ResourceName: r.name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:" + user, Host: "*", Operation: r.operation, PermissionType: kmsg.ACLPermissionTypeAllow,
		})
	}
	changeRights(t, user, req, func(has map[right]bool) bool {
		return !slices.ContainsFunc(rights, func(r right) bool { return !has[r] })
	})
}

// revoke removes all rights of a user, and waits until all brokers have done so.
func revoke(t *testing.T, user string) {
	t.Helper()
	req := &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Principal: new("User:" + user), Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}}}
	changeRights(t, user, req, func(has map[right]bool) bool { return len(has) == 0 })
}

func changeRights(t *testing.T, user string, change kmsg.Request, isDone func(has map[right]bool) bool) {
	t.Helper()
	await(t, "changing the rights of "+user, func(ctx context.Context) error {
		if _, err := superUser.Request(ctx, change); err != nil {
			return err
		}
		for _, b := range brokers {
			if has, err := b.rightsOf(ctx, user); err != nil || !isDone(has) {
				return errors.Join(err, fmt.Errorf("broker %d has %v", b.id, has))
			}
		}
		return nil
	})
}

func (b broker) rightsOf(ctx context.Context, user string) (map[right]bool, error) {
	req := kmsg.DescribeACLsRequest{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Principal: new("User:" + user), Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}
	resp, err := req.RequestWith(ctx, superUser.Broker(b.id))
	if err != nil {
		return nil, err
	}
	has := map[right]bool{}
	for _, r := range resp.Resources {
		for _, acl := range r.ACLs {
			has[right{r.ResourceType, r.ResourceName, acl.Operation}] = true
		}
	}
	return has, kerr.ErrorForCode(resp.ErrorCode)
}

// unique returns a new name, so that tests can run again on the same brokers.
func unique(prefix string) string { return prefix + "-" + rand.Text()[:8] }

// createTopics creates the topics that are missing, and waits until all brokers know them.
func createTopics(t *testing.T, partitions int, names ...string) {
	t.Helper()
	createUsers(t) // it waits for all brokers, so that each one gets partitions
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	await(t, "creating topics", func(ctx context.Context) error {
		created, _ := admin.CreateTopics(ctx, int32(partitions), 1, nil, names...)
		for _, b := range brokers {
			resp, err := req.RequestWith(ctx, superUser.Broker(b.id))
			if err != nil {
				return err
			}
			for _, topic := range resp.Topics {
				if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
					return errors.Join(err, created.Error())
				}
			}
		}
		ends, err := admin.ListEndOffsets(ctx, names...)
		return errors.Join(err, ends.Error())
	})
}

// await calls a function until it succeeds.
func await(t *testing.T, what string, try func(context.Context) error) {
	t.Helper()
	ctx := testContext(t)
	for err := try(ctx); err != nil; err = try(ctx) {
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("%s: %v", what, err)
		}
	}
}

// testContext returns a context that ends after waitLimit.
func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
	t.Cleanup(cancel)
	return ctx
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
