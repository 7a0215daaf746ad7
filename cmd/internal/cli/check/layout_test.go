package check

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/test/helpers/freeport"
)

// layoutCase changes a finished cluster. The patterns apply to the findings, whose addresses are replaced with ADDR.
type layoutCase struct {
	change   func(*fakeCluster)
	want     []string // in this order
	unwanted string
}

var address = regexp.MustCompile(`127\.0\.0\.1:\d+`)

func (lc layoutCase) run(t *testing.T, always string, never string) {
	f := finishedCluster()
	lc.change(f)
	out := ""
	for _, found := range f.check(t) {
		out += strings.TrimSpace(fmt.Sprintf("%s %s\n%s%s", found.Level, found.Text, found.Settings, found.Command)) + "\n"
	}
	out = address.ReplaceAllString(out, "ADDR")
	rest := out
	for _, pattern := range append([]string{always}, lc.want...) {
		at := regexp.MustCompile(pattern).FindStringIndex(rest)
		if at == nil {
			t.Fatalf("%s is missing, or too early:\n%s", pattern, out)
		}
		rest = rest[at[1]:]
	}
	for _, pattern := range []string{never, lc.unwanted} {
		if found := regexp.MustCompile(pattern).FindString(out); found != "" {
			t.Errorf("unwanted %q in:\n%s", found, out)
		}
	}
}

const anyCommand = "\n" + PlaceTopics

func onDataBrokers(f *fakeCluster) { f.place([]int32{1, 2}, []int32{2, 1}, []int32{1, 2}) }

func withoutInterBroker(f *fakeCluster) {
	f.brokers[3].between, f.lacksOwnBetween = itself, true
}

func TestCoordinatorBrokers(t *testing.T) {
	for name, lc := range map[string]layoutCase{
		"finished": {func(*fakeCluster) {}, []string{
			"OK The sidecars .* one quorum", "OK The inter-broker listener BROKERS of broker 3", "OK The inter-broker listener BROKERS of broker 4",
			"OK All replicas of __consumer_offsets", "OK All replicas of __transaction_state", "OK The coordinator brokers are cordoned",
			"OK The coordinator brokers have no user partitions", "OK .*verification.enable is true on all",
		}, "FAIL|cannot tell|" + anyCommand},
		"topics on the data brokers": {onDataBrokers, []string{
			"FAIL __consumer_offsets has replicas on brokers that advertise no sidecar: 1, 2", "FAIL __transaction_state has", `WARN .*Set broker.groups=\.\*`, anyCommand,
		}, ""},
		"a single replica":              {func(f *fakeCluster) { f.place([]int32{3}, []int32{4}) }, []string{"WARN __consumer_offsets has partitions with fewer than 2", anyCommand}, "FAIL"},
		"both replicas must be in sync": {func(f *fakeCluster) { f.minISR = "2" }, []string{"WARN .*min.insync.replicas=2, but needs 1", anyCommand}, "FAIL"},
		"one of three replicas is enough": {func(f *fakeCluster) {
			f.brokers[5] = f.brokers[4]
			f.place([]int32{3, 4, 5})
		}, []string{"WARN .*min.insync.replicas=1, but needs 2", "WARN .*eligible.leader.replicas.version", anyCommand}, "FAIL"},
		"a hidden minimum": {func(f *fakeCluster) { f.minISR = "" }, []string{"WARN kcoord cannot tell whether __consumer_offsets has min.insync"}, anyCommand},
		"a listener of the data brokers only": {func(f *fakeCluster) {
			onDataBrokers(f)
			f.set("advertised.listeners", "+OUTSIDE://"+freeport.Address(), 1)
		}, []string{`FAIL Some coordinator brokers \(3, 4\) lack the data brokers' listener OUTSIDE`}, anyCommand},
		"a coordinator broker has not started": {func(f *fakeCluster) {
			onDataBrokers(f)
			f.kcoord = []string{"quorum.listen=127.0.0.1:1", "quorum.bootstrap.servers=127.0.0.1:1,127.0.0.1:2,127.0.0.1:3"}
		}, []string{"FAIL kcoord's settings name 3 nodes"}, anyCommand},
		"new names are left to the broker": {func(f *fakeCluster) {
			onDataBrokers(f)
			f.kcoord = []string{"broker.groups=.*", "broker.transactional.ids=.*"}
		}, []string{"FAIL __consumer_offsets"}, "Set broker.groups"},
		"one replica on a data broker": {func(f *fakeCluster) {
			f.topics[sidecars.TransactionsTopic] = [][]int32{{3, 4}, {4, 2}}
			f.set(cordonKey, "/a", 3)
			f.set(cordonKey, "/b, /a", 4)
		}, []string{"OK All replicas of __consumer_offsets", "FAIL __transaction_state .* sidecar: 2\\.", `not cordoned \(3\)`, anyCommand}, ""},
		"a replica on a broker that is down": {func(f *fakeCluster) {
			f.place([]int32{3, 4}, []int32{4, 5})
		}, []string{"FAIL __consumer_offsets has replicas on brokers that are down or do not respond: 5. kcoord cannot tell", anyCommand}, ""},
		"the data brokers are down": {func(f *fakeCluster) {
			delete(f.brokers, 1)
			delete(f.brokers, 2)
		}, []string{"OK All replicas"}, "FAIL"},
		"no topics": {func(f *fakeCluster) { f.place() }, []string{"FAIL __consumer_offsets does not exist", "FAIL __transaction_state does not exist", anyCommand}, ""},
		"an empty cluster": {func(f *fakeCluster) {
			clear(f.topics)
			f.set(cordonKey, "", 3, 4)
		}, []string{"FAIL __consumer_offsets does not exist"}, ""},
		"the sidecars do not run": {func(f *fakeCluster) {
			onDataBrokers(f)
			for _, id := range []int32{3, 4} {
				f.brokers[id].client, f.brokers[id].between = nothing, nothing
			}
		}, []string{"WARN This sidecar does not respond", "WARN Nothing responds .*: 4\\.", "FAIL __consumer_offsets", "Then this check prints"}, anyCommand},
		"another sidecar does not run": {func(f *fakeCluster) {
			f.brokers[4].client, f.brokers[4].between = nothing, nothing
		}, []string{"FAIL __consumer_offsets has replicas on brokers that are down or do not respond: 4"}, anyCommand},
		"another sidecar is cut off": {func(f *fakeCluster) {
			onDataBrokers(f)
			f.brokers[4].client += withoutLeader
		}, []string{"WARN The sidecars of these brokers reach no leader of their quorum: 4"}, anyCommand},
		"a hidden topic": {func(f *fakeCluster) { f.hidden = sidecars.TransactionsTopic }, []string{"FAIL kcoord cannot tell whether all replicas of __transaction_state.* needs Describe"}, anyCommand},
		"hidden settings": {func(f *fakeCluster) {
			for _, b := range f.brokers {
				b.settings = nil
			}
		}, []string{"FAIL .* cannot tell whether their inter-broker", "WARN kcoord cannot tell .* cordoned", "WARN kcoord cannot tell whether transaction.partition", "verification.enable is true\\."}, ""},
		"no inter-broker listener": {func(f *fakeCluster) {
			withoutInterBroker(f)
			onDataBrokers(f)
		}, []string{
			"FAIL The inter-broker listener BROKERS of broker 3 does not", "\nlisteners: PLAINTEXT://ADDR,BROKERS://127.0.0.1:PORT\n", "listener.name.brokers.upstream: ADDR\n",
			"advertised.listeners=BROKERS://127.0.0.1:PORT,PLAINTEXT://ADDR\n",
		}, anyCommand},
		"an inter-broker listener that is not advertised": {func(f *fakeCluster) { f.brokers[3].between = itself },
			[]string{"FAIL Broker 3 does not advertise kcoord's listener BROKERS", "FAIL The inter-broker .*\n# server.properties of broker 3\nadvertised.listeners=BROKERS://ADDR,"}, "PORT"},
		"a running sidecar with more listeners":  {func(f *fakeCluster) { f.lacksOwnBetween = true }, []string{"OK The inter-broker listener BROKERS of broker 3"}, "FAIL"},
		"another broker's inter-broker listener": {func(f *fakeCluster) { f.brokers[4].between = itself }, []string{"FAIL The inter-broker listener BROKERS of broker 4 does not"}, ""},
		"a silent inter-broker listener":         {func(f *fakeCluster) { f.brokers[4].between = nothing }, []string{"FAIL kcoord cannot tell whether the inter-broker listener BROKERS of broker 4"}, ""},
		"another broker's client listener":       {func(f *fakeCluster) { f.brokers[4].client = itself }, []string{"FAIL No sidecar responds on listener PLAINTEXT of broker 4"}, ""},
		"more listeners": {func(f *fakeCluster) {
			f.set("advertised.listeners", "+TOOLS://"+freeport.Address()+",CONTROLLER://"+freeport.Address(), 3)
			f.set("controller.listener.names", "CONTROLLER", 3)
			f.set("process.roles", "broker,controller", 1, 3)
		}, []string{"WARN Some listeners of broker 3 do not lead through its sidecar: TOOLS\\.", "WARN .* also controllers: 3\\."}, "FAIL"},
		"another protocol between brokers": {func(f *fakeCluster) { f.set("listener.security.protocol.map", "BROKERS:SASL_SSL", 1, 2) },
			[]string{"FAIL The brokers use SASL_SSL among themselves, but kcoord's listener BROKERS has PLAINTEXT. Set BROKERS:SASL_SSL"}, ""},
		"no verification": {func(f *fakeCluster) {
			f.set(verificationKey, "false", 2, 3)
			delete(f.brokers[1].settings, verificationKey)
		}, []string{`WARN .* is false on some brokers \(2, 3\)`, `WARN Some brokers \(1\) cannot verify`}, "FAIL"},
		"no cordon": {func(f *fakeCluster) { f.set(cordonKey, "", 4) }, []string{`WARN .* not cordoned \(4\)`, anyCommand}, "FAIL"},
		"an old metadata.version": {func(f *fakeCluster) {
			onDataBrokers(f)
			f.version = metadataversion.V4_3_IV0 - 1
		}, []string{"WARN .* Below metadata.version 4.3", anyCommand}, "are cordoned"},
		"user partitions": {func(f *fakeCluster) { f.topics["logs"] = [][]int32{{4}, {4, 1}} }, []string{`WARN Some coordinator brokers \(4\) have partitions of other topics: logs\.`}, "FAIL"},
		"two quorums":     {func(f *fakeCluster) { f.brokers[4].client = inQuorum + "b" }, []string{"FAIL .* not nodes of one quorum"}, ""},
		"a sidecar that would run alone": {func(f *fakeCluster) { f.brokers[3].client, f.brokers[3].between = nothing, nothing },
			[]string{"FAIL .* this one would run alone"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			lc.run(t, "OK The cluster has coordinator brokers", "their own addresses|Set it to false|OK .*enable is false|that .*enable is false|each broker|as a gateway")
		})
	}
}

// TestSidecarForEachBroker checks clusters that must not be taken for ones with coordinator brokers.
func TestSidecarForEachBroker(t *testing.T) {
	t.Parallel()
	for name, lc := range map[string]layoutCase{
		"finished": {func(f *fakeCluster) { f.brokers[1].client, f.brokers[2].client = inQuorum, inQuorum },
			[]string{"OK All other brokers have sidecars of one quorum", "OK .*verification.enable is false"}, "FAIL|two layouts"},
		"a broker is down": {func(f *fakeCluster) {
			f.brokers[1].client = inQuorum
			delete(f.brokers, 2)
		}, []string{"WARN These brokers are down, so kcoord cannot tell whether they have a sidecar: 2\\."}, "FAIL"},
		"sidecars are stopped": {func(f *fakeCluster) { f.brokers[1].client, f.brokers[2].client = nothing, nothing },
			[]string{"WARN No kcoord responds .* Give each broker a sidecar"}, "FAIL|two layouts"},
		"half-way": {func(*fakeCluster) {}, []string{"WARN No kcoord responds .*: 1 at ADDR, 2 at ADDR. .* two layouts.* beside each broker.* For coordinator brokers"}, "FAIL"},
		"half-way, with verification": {func(f *fakeCluster) { f.set(verificationKey, "true", 3) },
			[]string{"two layouts", "WARN .* must be false if each broker gets a sidecar, and true if"}, "FAIL"},
		"half-way, with a new broker": {func(f *fakeCluster) {
			f.brokers[1].client = inQuorum
			f.place([]int32{1, 3, 4})
		}, []string{"WARN No kcoord responds .*: 2 at ADDR"}, "FAIL"},
		"no login for the clients' listener": {func(f *fakeCluster) {
			f.kcoord = []string{"listener.name.plaintext.upstream=" + freeport.Address()}
		}, []string{"WARN kcoord cannot tell which brokers have a sidecar"}, ""},
		"not begun": {func(f *fakeCluster) {
			f.brokers[3].client = itself
			f.set(verificationKey, "true", 1, 2, 3, 4)
		}, []string{"FAIL None of the brokers", "must be false if each broker gets a sidecar, and true if"}, ""},
		"not begun, as a mere proxy": {func(f *fakeCluster) {
			f.brokers[3].client = itself
			f.kcoord = append(f.kcoord, "broker.groups=.*", "broker.transactional.ids=.*")
		}, []string{"WARN No broker advertises kcoord's address yet"}, "FAIL"},
	} {
		t.Run(name, func(t *testing.T) {
			change := lc.change
			lc.change = func(f *fakeCluster) {
				withoutInterBroker(f)
				f.brokers[4].between = itself
				f.set(cordonKey, "", 3, 4)
				f.set(verificationKey, "false", 1, 2, 3, 4)
				f.place([]int32{1, 2, 3}, []int32{2, 3, 4})
				f.topics["orders"] = [][]int32{{1, 2}, {3, 4}}
				change(f)
			}
			lc.run(t, "OK The broker on ADDR responds", "The cluster has coordinator brokers|"+anyCommand)
		})
	}
}

func TestTLSBetweenBrokers(t *testing.T) {
	ca := ssltest.NewCA(t, "ca")
	keystore := ca.Issue(t, "server").Keystore
	mutual := []string{"ssl.client.auth=required", "ssl.truststore.location=" + ca.Truststore, "upstream.issuer.ssl.keystore.location=" + keystore}
	for _, tc := range []struct {
		key, value, host string
		kcoord           []string
		level            Level
		want             string
	}{
		{"ssl.client.auth", "required", "127.0.0.1", nil, Fail, "Set listener.name.ssl.ssl.client.auth=required and listener.name.ssl.upstream.issuer."},
		{"listener.name.ssl.ssl.client.auth", "requested", "127.0.0.1", nil, Fail, "does not pass their subjects on"},
		{"ssl.client.auth", "required", "127.0.0.1", mutual, Warn, "cannot tell whether the brokers trust the certificate"},
		{"ssl.client.auth", "none", "127.0.0.1", nil, Warn, "cannot tell whether the brokers trust the certificate"},
		{"ssl.client.auth", "none", "kafka.invalid", nil, Fail, "does not name kafka.invalid"},
	} {
		planned := load(t, append(tc.kcoord, "upstream=127.0.0.1:1", "upstream.security.protocol=SSL", "listeners=SSL://127.0.0.1:0",
			"advertised.listeners=SSL://"+tc.host+":9192", "ssl.keystore.location="+keystore)...)
		c := &checker{config: planned}
		own := &broker{settings: map[string]string{tc.key: tc.value, "ssl.endpoint.identification.algorithm": "https"}}
		c.interBrokerSecurity(&survey{own: own}, planned.Listeners[0], string(config.SSL))
		expect(t, c.found, tc.level, tc.want)
	}
}

func TestKafkasDefaultsAreNoSignOfCoordinatorBrokers(t *testing.T) {
	layoutCase{change: func(f *fakeCluster) {
		f.brokers[4].client, f.brokers[4].between = itself, itself
		withoutInterBroker(f)
		f.set("inter.broker.listener.name", "PLAINTEXT", 1, 2, 3, 4)
		f.set(cordonKey, "", 3, 4)
		f.place([]int32{1, 2, 3}, []int32{2, 3, 4})
		f.topics["orders"] = [][]int32{{1, 2}, {3, 4}}
	}, want: []string{"FAIL These brokers have replicas .* but advertise no sidecar: 1, 2, 4\\."}, unwanted: anyCommand}.run(t, "cannot tell which of two layouts", "has coordinator brokers")
}

// TestMixedBrokersFail has coordinator brokers after a balancer has moved partitions in both directions. They look like a
// half-finished set-up with a sidecar for each broker.
func TestMixedBrokersFail(t *testing.T) {
	mix := func(cordon string, settings ...string) func(*fakeCluster) {
		return func(f *fakeCluster) {
			f.set(cordonKey, cordon, 3, 4)
			f.place([]int32{3, 4}, []int32{4, 2})
			f.topics["orders"], f.kcoord = [][]int32{{1, 2}, {1, 3}}, settings
		}
	}
	const undecided, finding = "cannot tell which of two layouts", ` These brokers have replicas .* but advertise no sidecar: 2\..* with kcoord place-topics`
	layoutCase{change: mix(""), want: []string{"FAIL" + finding}}.run(t, undecided, anyCommand)
	layoutCase{change: mix("", "broker.groups=.*", "broker.transactional.ids=.*"), want: []string{"WARN" + finding}}.run(t, undecided, anyCommand)
	layoutCase{change: mix("*"), want: []string{anyCommand}}.run(t, "FAIL __consumer_offsets", undecided)
}

func TestSidecarWithoutLeaderFails(t *testing.T) {
	f := finishedCluster()
	f.brokers[3].client += withoutLeader
	expect(t, f.check(t), Fail, "This sidecar reaches no leader")
}

func TestBrokerWithOtherListenersIsNotDown(t *testing.T) {
	for _, arrange := range []func(*fakeCluster){onDataBrokers, func(f *fakeCluster) { clear(f.topics) }} {
		layoutCase{change: func(f *fakeCluster) {
			arrange(f)
			delete(f.brokers, 1)
			f.unlisted = 1
		}}.run(t, `FAIL Some running brokers \(1\) have no listener .* So far it has BROKERS, PLAINTEXT`, "are down|Set it to false|"+anyCommand)
	}
}

func TestGoalsOfSite(t *testing.T) {
	for name, c := range map[string]struct {
		change      func(*fakeCluster)
		there, back string
	}{
		"finished":               {func(*fakeCluster) {}, "[3 4] <nil>", "[1 2] <nil>"},
		"new names go to kcoord": {func(f *fakeCluster) { f.kcoord = nil }, "[3 4] <nil>", "set broker.groups"},
		"a cordoned data broker": {func(f *fakeCluster) { f.set(cordonKey, "*", 1) }, "[3 4] <nil>", "[2] <nil>"},
		"a data broker is down":  {func(f *fakeCluster) { delete(f.brokers, 2) }, "[3 4] <nil>", "(2) are down"},
		"a sidecar is cut off":   {func(f *fakeCluster) { f.brokers[3].client += withoutLeader }, "reach no leader", "[1 2] <nil>"},
		"no data brokers":        {func(f *fakeCluster) { f.brokers[1].client, f.brokers[2].client = inQuorum, inQuorum }, "only for coordinator brokers", "start a data broker"},
	} {
		f := finishedCluster()
		f.kcoord = []string{"broker.groups=.*", "broker.transactional.ids=.*"}
		c.change(f)
		site, err := OpenSite(t.Context(), load(t, f.start(t)...))
		if err != nil {
			t.Fatal(err)
		}
		there, thereErr := site.CoordinatorBrokers(t.Context())
		back, backErr := site.DataBrokers()
		site.Close()
		if !strings.Contains(fmt.Sprint(there.Brokers, thereErr), c.there) || !strings.Contains(fmt.Sprint(back.Brokers, backErr), c.back) {
			t.Errorf("%s: got %v (%v), and back %v (%v)", name, there.Brokers, thereErr, back.Brokers, backErr)
		}
	}
}
