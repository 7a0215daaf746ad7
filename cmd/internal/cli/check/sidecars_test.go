package check

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/test/helpers/freeport"
)

// clusterCase changes a finished cluster. The patterns apply to the findings, whose addresses are replaced with ADDR.
type clusterCase struct {
	change   func(*fakeCluster)
	want     []string // in this order
	unwanted string
}

var address = regexp.MustCompile(`127\.0\.0\.1:\d+`)

// isAboutOtherThings matches the warnings that depend on the machine, or that any fake broker causes.
var isAboutOtherThings = regexp.MustCompile(`^Its disk needs|does not show whether kcoord's account has`)

// runAll applies each case to the cluster that begin leaves.
func runAll(t *testing.T, begin func(*fakeCluster), cases map[string]clusterCase) {
	t.Parallel()
	for name, cc := range cases {
		t.Run(name, func(t *testing.T) {
			clusterCase{func(f *fakeCluster) { begin(f); cc.change(f) }, cc.want, cc.unwanted}.run(t)
		})
	}
}

func (cc clusterCase) run(t *testing.T) {
	f := finishedCluster()
	f.kcoord = []string{"data=" + t.TempDir()}
	cc.change(f)
	out := ""
	for _, found := range f.check(t) {
		if isAboutOtherThings.MatchString(found.Text) {
			continue
		}
		out += strings.TrimSpace(fmt.Sprintf("%s %s\n%s%s", found.Level, found.Text, found.Settings, found.Command)) + "\n"
	}
	out = address.ReplaceAllString(out, "ADDR")
	rest := out
	for _, pattern := range cc.want {
		at := regexp.MustCompile(pattern).FindStringIndex(rest)
		if at == nil {
			t.Fatalf("%s is missing, or too early:\n%s", pattern, out)
		}
		rest = rest[at[1]:]
	}
	for _, pattern := range []string{"(?i)set [^.]* to false|coordinator broker|layout", cc.unwanted} {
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

func unchanged(*fakeCluster) {}

const anyProblem, twoWarnings = "WARN.*|FAIL.*", "(?s)FAIL|WARN.*WARN"

func TestSidecarsOnNewBrokers(t *testing.T) {
	runAll(t, unchanged, map[string]clusterCase{
		"finished": {unchanged, []string{
			"OK The sidecars .* one quorum: 3, 4", "OK All replicas of __consumer_offsets and __transaction_state", "OK .*verification of transactions is on",
		}, anyProblem + "|" + anyCommand},
		"topics on the data brokers": {onDataBrokers, []string{"FAIL These brokers have replicas .* not behind a sidecar: 1, 2\\.", anyCommand}, ""},
		"before the topics are placed": {func(f *fakeCluster) {
			onDataBrokers(f)
			f.leaveToBrokers()
		}, []string{"OK .* not behind a sidecar: 1, 2\\. So kcoord cannot coordinate yet.* have a sidecar \\(3, 4\\)", anyCommand}, anyProblem},
		"a single group was taken": {func(f *fakeCluster) {
			onDataBrokers(f)
			f.leaveToBrokers()
			f.status.Groups = new(int32(1))
		}, []string{"FAIL .* not behind a sidecar"}, ""},
		"only new names go to kcoord": {func(f *fakeCluster) {
			onDataBrokers(f)
			f.leaveToBrokers()
			f.status.NewTxnsAtBroker = new(false)
		}, []string{"FAIL .* not behind a sidecar"}, ""},
		"the admin API is silent": {func(f *fakeCluster) {
			onDataBrokers(f)
			f.status = nil
		}, []string{"FAIL .* not behind a sidecar.* admin API does not tell"}, ""},
		"the admin API is silent, but the settings leave new names": {func(f *fakeCluster) {
			onDataBrokers(f)
			f.leaveBySettings()
			f.status = nil
		}, []string{"WARN .* not behind a sidecar.* admin API does not tell"}, "FAIL"},
		"a listener of the data brokers only": {func(f *fakeCluster) {
			onDataBrokers(f)
			f.set("advertised.listeners", "+OUTSIDE://"+freeport.Address(), 1)
		}, []string{`FAIL Some brokers with a sidecar \(3, 4\) lack the other brokers' listener OUTSIDE`}, anyCommand},
		"a new broker has not started": {func(f *fakeCluster) {
			onDataBrokers(f)
			f.kcoord = append(f.kcoord, threeNodes...)
		}, []string{"FAIL .* not behind a sidecar.* start those instead"}, anyCommand},
		"a balancer has moved partitions in both directions": {func(f *fakeCluster) {
			f.set(cordonKey, "", 3, 4)
			f.topics[sidecars.TransactionsTopic], f.topics["orders"] = [][]int32{{3, 4}, {4, 2}}, [][]int32{{1, 2}, {1, 3}}
		}, []string{"FAIL .* not behind a sidecar: 2\\.", anyCommand}, "OK All replicas"},
		"a replica on a broker that is down": {func(f *fakeCluster) { f.place([]int32{3, 4}, []int32{4, 5}) },
			[]string{"WARN These brokers are down or do not respond, so kcoord cannot tell whether they have a sidecar: 5\\."}, "OK All replicas"},
		"the data brokers are down": {func(f *fakeCluster) {
			delete(f.brokers, 1)
			delete(f.brokers, 2)
		}, []string{"OK All replicas"}, "FAIL"},
		"no topics": {func(f *fakeCluster) { f.place() }, []string{"FAIL __transaction_state does not exist, and Kafka may create it on .*: 1, 2\\.", anyCommand}, ""},
		"the sidecars do not run": {func(f *fakeCluster) {
			onDataBrokers(f)
			for _, id := range []int32{3, 4} {
				f.brokers[id].client, f.brokers[id].between = nothing, nothing
			}
		}, []string{"WARN This sidecar does not respond", "WARN Nothing responds .*: 4\\.", "FAIL These brokers have replicas"}, anyCommand},
		"another sidecar does not run": {func(f *fakeCluster) { f.brokers[4].client, f.brokers[4].between = nothing, nothing },
			[]string{"WARN These brokers are down or do not respond.*: 4\\."}, "OK All replicas"},
		"another sidecar is cut off": {func(f *fakeCluster) {
			onDataBrokers(f)
			f.brokers[4].client += withoutLeader
		}, []string{"WARN The sidecars of these brokers reach no leader of their quorum: 4"}, anyCommand},
		"a hidden topic": {func(f *fakeCluster) { f.hidden = sidecars.TransactionsTopic }, []string{"FAIL kcoord cannot tell whether all replicas of __transaction_state.* needs Describe"}, anyCommand},
		"hidden settings": {func(f *fakeCluster) {
			for _, b := range f.brokers {
				b.settings = nil
			}
		}, []string{`WARN The listeners of some brokers \(3, 4\) cannot be read`}, "is on, and reaches"},
		"no inter-broker listener": {withoutInterBroker, []string{
			`FAIL The inter-broker listener BROKERS of some brokers \(3\) does not`, "\nlisteners: PLAINTEXT://ADDR,BROKERS://127.0.0.1:PORT\n", "listener.name.brokers.upstream: ADDR\n",
			"advertised.listeners=BROKERS://127.0.0.1:PORT,PLAINTEXT://ADDR\n",
		}, "is on, and reaches"},
		"no inter-broker listener, and no replica yet": {func(f *fakeCluster) {
			withoutInterBroker(f)
			onDataBrokers(f)
			f.leaveToBrokers()
		}, []string{"WARN The inter-broker listener"}, anyCommand},
		"an inter-broker listener that is not advertised": {func(f *fakeCluster) { f.brokers[3].between = itself },
			[]string{"FAIL Broker 3 does not advertise kcoord's listener BROKERS", "FAIL The inter-broker .*\n# server.properties of broker 3\nadvertised.listeners=BROKERS://ADDR,"}, "PORT"},
		"a running sidecar with more listeners":  {func(f *fakeCluster) { f.lacksOwnBetween = true }, []string{"OK .* is on, and reaches kcoord"}, "FAIL"},
		"another broker's inter-broker listener": {func(f *fakeCluster) { f.brokers[4].between = itself }, []string{`FAIL The inter-broker listener BROKERS of some brokers \(4\)`}, ""},
		"a silent inter-broker listener": {func(f *fakeCluster) { f.brokers[4].between = nothing },
			[]string{"WARN kcoord cannot tell whether listener BROKERS of broker 4"}, "is on, and reaches"},
		"another broker's client listener": {func(f *fakeCluster) { f.brokers[4].client = itself }, []string{"FAIL Listener PLAINTEXT of broker 4 .* does not lead through"}, ""},
		"more listeners": {func(f *fakeCluster) {
			f.set("advertised.listeners", "+TOOLS://"+freeport.Address()+",CONTROLLER://"+freeport.Address(), 3)
			f.set("controller.listener.names", "CONTROLLER", 3)
		}, []string{"WARN Some listeners of broker 3 do not lead through its sidecar: TOOLS\\."}, "FAIL"},
		"another protocol between brokers": {func(f *fakeCluster) { f.set("listener.security.protocol.map", "BROKERS:SASL_SSL", 1, 2) },
			[]string{"FAIL The brokers use SASL_SSL among themselves, but kcoord's listener BROKERS .* Set BROKERS:SASL_SSL"}, ""},
		"no verification": {func(f *fakeCluster) {
			f.set(verificationKey, "false", 2, 3)
			delete(f.brokers[1].settings, verificationKey)
		}, []string{`WARN .* is false on some brokers \(2, 3\)`, `WARN Some brokers \(1\) cannot verify`}, "FAIL"},
		"an old metadata.version": {func(f *fakeCluster) { f.version = metadataversion.V4_3_IV0 - 1 }, []string{"WARN Below metadata.version 4.3.*: 3, 4\\."}, "FAIL"},
		"user partitions":         {func(f *fakeCluster) { f.topics["logs"] = [][]int32{{4}, {4, 1}} }, []string{`WARN Some cordoned brokers \(4\) have partitions of other topics`}, "FAIL"},
		"two quorums":             {func(f *fakeCluster) { f.brokers[4].client = inQuorum + "b" }, []string{"FAIL .* not nodes of one quorum"}, ""},
		"a sidecar that would run alone": {func(f *fakeCluster) { f.brokers[3].client, f.brokers[3].between = nothing, nothing },
			[]string{"FAIL .* this one would run alone"}, ""},
		"sidecars that run alone":    {func(f *fakeCluster) { f.answer("alone", "alone", 3, 4) }, []string{"FAIL .* not nodes of one quorum"}, ""},
		"this sidecar has no leader": {func(f *fakeCluster) { f.brokers[3].client += withoutLeader }, []string{"FAIL This sidecar reaches no leader"}, ""},
		"kcoord init, before the move": {func(f *fakeCluster) {
			onDataBrokers(f)
			beforeInit(f)
		}, []string{"OK kcoord takes the port", "OK .* not behind a sidecar: 1, 2\\."}, anyProblem + "|" + anyCommand},
	})
}

var threeNodes = []string{"quorum.listen=127.0.0.1:1", "quorum.bootstrap.servers=127.0.0.1:1,127.0.0.1:2,127.0.0.1:3"}

// onAllBrokers leaves three brokers that have all partitions, and sidecars that have taken their ports.
func onAllBrokers(f *fakeCluster) {
	delete(f.brokers, 4)
	f.takesPorts, f.kcoord = true, append(f.kcoord, threeNodes...)
	f.set(cordonKey, "", 3)
	f.place([]int32{1, 2, 3})
	f.topics["orders"] = [][]int32{{1, 2, 3}}
	f.answer(inQuorum, inQuorum, 1, 2, 3)
}

func (f *fakeCluster) answer(client, between string, ids ...int32) {
	for _, id := range ids {
		f.brokers[id].client, f.brokers[id].between = client, between
	}
}

func beforeInit(f *fakeCluster) {
	f.takesPorts, f.status = true, nil
	for id := range f.brokers {
		f.answer(itself, itself, id)
	}
}

func TestSidecarsOnAllBrokers(t *testing.T) {
	used := t.TempDir()
	if err := os.MkdirAll(filepath.Join(used, datafolder.LogFolder, "x"), 0o700); err != nil {
		t.Fatal(err)
	}
	runAll(t, onAllBrokers, map[string]clusterCase{
		"finished":               {unchanged, []string{"OK .* one quorum: 1, 2, 3", "OK All replicas", "OK .* is on, and reaches kcoord"}, anyProblem + "|cordon"},
		"no topics yet":          {func(f *fakeCluster) { f.place() }, []string{"OK All replicas"}, anyProblem},
		"before the first start": {beforeInit, []string{"OK kcoord takes the port", "OK .* not behind a sidecar: 1, 2, 3\\..* Run kcoord init"}, anyProblem + "|" + anyCommand},
		"an empty cluster before the first start": {func(f *fakeCluster) {
			beforeInit(f)
			clear(f.topics)
		}, []string{"OK .* does not exist"}, anyProblem},
		"one listener before the first start": {func(f *fakeCluster) {
			beforeInit(f)
			f.lacksOwnBetween = true
			f.set("inter.broker.listener.name", "PLAINTEXT", 1, 2, 3)
		}, []string{"OK .* not behind a sidecar", "OK The clock"}, "FAIL|inter-broker"},
		"kcoord has run, but does not answer": {func(f *fakeCluster) {
			beforeInit(f)
			f.kcoord = append(f.kcoord, "data="+used)
		}, []string{"WARN .* not behind a sidecar.* admin API does not tell"}, "FAIL"},
		"half-way": {func(f *fakeCluster) {
			f.answer(itself, itself, 1)
			f.leaveToBrokers()
		}, []string{"OK .* not behind a sidecar: 1\\."}, anyProblem + "|" + anyCommand},
		"this broker has its ports back": {func(f *fakeCluster) { f.answer(itself, itself, 3) }, []string{"FAIL .* not behind a sidecar: 3\\."}, anyCommand},
		"a new machine before its move": {func(f *fakeCluster) {
			f.answer(itself, itself, 3)
			f.status = nil
		}, []string{"OK .* not behind a sidecar: 3\\."}, anyProblem},
		"a fourth broker without a sidecar": {func(f *fakeCluster) { f.brokers[4] = &fakeBroker{settings: f.brokers[1].settings} }, []string{"OK All replicas"}, anyProblem},
		"a broker is down":                  {func(f *fakeCluster) { delete(f.brokers, 2) }, []string{"WARN These brokers are down .*: 2\\."}, twoWarnings + "|reaches kcoord"},
		"the verification is still off":     {func(f *fakeCluster) { f.set(verificationKey, "false", 1, 2, 3) }, []string{"WARN .* is false .* would reach kcoord"}, twoWarnings},
		"a second listener for clients": {func(f *fakeCluster) { f.set("advertised.listeners", "+OTHER://192.0.2.1:9094", 3) },
			[]string{"WARN .* do not lead through its sidecar: OTHER\\."}, "FAIL"},
		"another user runs the broker": {func(f *fakeCluster) { f.kcoord = append(f.kcoord, fmt.Sprint("sidecar.broker.user=", os.Geteuid()+1)) },
			[]string{"FAIL .* correct sidecar.broker.user"}, ""},
		"no broker advertises a sidecar with its own port": {func(f *fakeCluster) {
			beforeInit(f)
			f.takesPorts = false
		}, []string{"FAIL None of the brokers"}, ""},
		"the same, as a mere proxy": {func(f *fakeCluster) {
			beforeInit(f)
			f.leaveBySettings()
			f.takesPorts, f.status = false, nil
		}, []string{"WARN None of the brokers"}, "FAIL"},
		"no login for the clients' listener": {func(f *fakeCluster) {
			withoutInterBroker(f)
			f.takesPorts, f.kcoord = false, []string{"listener.name.plaintext.upstream=" + freeport.Address()}
		}, []string{"WARN kcoord cannot tell which brokers have a sidecar"}, ""},
	})
}

// TestSidecarsForClientsOnly has the installations of 0.8.0.
func TestSidecarsForClientsOnly(t *testing.T) {
	const bypass = ` The inter-broker listener BROKERS of some brokers \(1, 2, 3\) .*kcoord init`
	runAll(t, func(f *fakeCluster) {
		onAllBrokers(f)
		f.answer(inQuorum, itself, 1, 2, 3)
		f.lacksOwnBetween = true
		f.set(verificationKey, "false", 1, 2, 3)
	}, map[string]clusterCase{
		"unchanged":             {unchanged, []string{"WARN" + bypass}, twoWarnings},
		"with ports of its own": {func(f *fakeCluster) { f.takesPorts = false }, []string{"WARN" + bypass}, twoWarnings},
		"the other inter-broker listeners refuse the probe": {func(f *fakeCluster) { f.answer(inQuorum, nothing, 1, 2) },
			[]string{`WARN The inter-broker listener BROKERS of some brokers \(3\)`}, twoWarnings},
		"one broker verifies": {func(f *fakeCluster) { f.set(verificationKey, "true", 2) }, []string{"FAIL" + bypass}, ""},
		"one broker verifies, but kcoord has only groups": {func(f *fakeCluster) {
			f.set(verificationKey, "true", 2)
			f.leaveToBrokers()
			f.status.Groups = new(int32(1))
		}, []string{"WARN" + bypass}, twoWarnings},
		"a fourth broker without a sidecar": {func(f *fakeCluster) { f.brokers[4] = &fakeBroker{settings: f.brokers[1].settings} },
			[]string{"WARN" + bypass, `WARN Nothing verifies .* \(4\)`}, "FAIL"},
		"kcoord init has added the listener": {func(f *fakeCluster) { f.lacksOwnBetween = false }, []string{"OK" + bypass}, anyProblem},
		"one broker has restarted": {func(f *fakeCluster) {
			f.lacksOwnBetween, f.brokers[3].between = false, inQuorum
		}, []string{`OK The inter-broker listener BROKERS of some brokers \(1, 2\)`}, anyProblem},
		"the verification is back too early": {func(f *fakeCluster) {
			f.lacksOwnBetween = false
			f.set(verificationKey, "true", 1)
		}, []string{"FAIL" + bypass}, ""},
	})
}

func TestOnlyBrokerVerifiesWithoutKcoord(t *testing.T) {
	t.Parallel()
	f := finishedCluster()
	f.brokers = map[int32]*fakeBroker{3: f.brokers[3]}
	withoutInterBroker(f)
	settings := f.start(t)
	f.advertised["PLAINTEXT"][3] = strings.TrimPrefix(settings[0], "upstream=")
	expect(t, All(t.Context(), load(t, settings...), "", f.status, answering(nil)), Fail, "verification does not reach kcoord")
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

func TestBrokerWithOtherListenersIsNotDown(t *testing.T) {
	for _, arrange := range []func(*fakeCluster){onDataBrokers, func(f *fakeCluster) { clear(f.topics) }} {
		clusterCase{change: func(f *fakeCluster) {
			arrange(f)
			delete(f.brokers, 1)
			f.unlisted = 1
		}, want: []string{`FAIL Some running brokers \(1\) have no listener .* So far it has BROKERS, PLAINTEXT`}, unwanted: "are down|" + anyCommand}.run(t)
	}
}

func TestGoalsOfSite(t *testing.T) {
	for name, c := range map[string]struct {
		change      func(*fakeCluster)
		there, back string
	}{
		"finished":              {unchanged, "[3 4] [3 4] <nil>", "[1 2] <nil>"},
		"set up by kcoord init": {func(f *fakeCluster) { f.takesPorts = true }, "[3 4] [3 4] <nil>", "[1 2] <nil>"},
		"before this broker's move": {func(f *fakeCluster) {
			f.takesPorts, f.kcoord = true, append(f.kcoord, threeNodes...)
			f.answer(itself, itself, 3)
		}, "broker 3 still has its ports", "[1 2] <nil>"},
		"a new broker has not started": {func(f *fakeCluster) { f.kcoord = append(f.kcoord, threeNodes...) }, "name 3 nodes", "[1 2] <nil>"},
		"a broker with other topics gets no cordon": {func(f *fakeCluster) {
			f.set(cordonKey, "", 3, 4)
			f.topics["logs"] = [][]int32{{4}}
		}, "[3 4] [3] <nil>", "[1 2] <nil>"},
		"replication bypasses a sidecar": {func(f *fakeCluster) { f.brokers[4].between = itself }, "inter-broker listener", "[1 2] <nil>"},
		"new names go to kcoord":         {func(f *fakeCluster) { f.status.NewGroupsAtBroker = new(false) }, "[3 4] <nil>", "give-back"},
		"kcoord does not tell":           {func(f *fakeCluster) { f.status = owning(0, 0) }, "[3 4] <nil>", "give-back"},
		"only the settings tell":         {(*fakeCluster).leaveBySettings, "[3 4] <nil>", "[1 2] <nil>"},
		"the settings are not in force": {func(f *fakeCluster) {
			f.leaveBySettings()
			f.status.NewGroupsAtBroker, f.status.NewTxnsAtBroker = new(false), new(false)
		}, "[3 4] <nil>", "give-back"},
		"a data broker with one open folder": {func(f *fakeCluster) {
			f.set(cordonKey, "/a", 1)
			f.set(cordonKey, "/b, /a", 2)
		}, "[3 4] [3 4] <nil>", "[1] <nil>"},
		"a cordoned data broker": {func(f *fakeCluster) { f.set(cordonKey, "*", 1) }, "[3 4] [3 4] <nil>", "[2] <nil>"},
		"a data broker is down":  {func(f *fakeCluster) { delete(f.brokers, 2) }, "[3 4] <nil>", "(2) are down"},
		"a sidecar is cut off":   {func(f *fakeCluster) { f.brokers[3].client += withoutLeader }, "reach no leader", "[1 2] <nil>"},
		"no data brokers":        {func(f *fakeCluster) { f.answer(inQuorum, inQuorum, 1, 2) }, "in which some have none", "start a broker without"},
	} {
		f := finishedCluster()
		f.leaveToBrokers()
		c.change(f)
		site, err := OpenSite(t.Context(), load(t, f.start(t)...))
		if err != nil {
			t.Fatal(err)
		}
		there, thereErr := site.WithSidecars(t.Context())
		back, backErr := site.WithoutSidecars(f.status)
		site.Close()
		if !strings.Contains(fmt.Sprint(there.Brokers, there.Cordon, thereErr), c.there) || !strings.Contains(fmt.Sprint(back.Brokers, backErr), c.back) {
			t.Errorf("%s: got %v (%v), and back %v (%v)", name, there.Brokers, thereErr, back.Brokers, backErr)
		}
	}
}
