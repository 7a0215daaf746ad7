//go:build kafka && full

package findings

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// planApplications fills s.apps, and starts nothing.
func (s *site) planApplications() {
	for _, r := range []*route{s.direct, s.gateway} {
		s.planBystanders(r)
	}
	for _, o := range s.observers {
		s.planVictims(o)
	}
}

// planBystanders adds the applications that stay healthy.
func (s *site) planBystanders(r *route) {
	add := func(name string, a *app) { s.add(r, r.name+"-"+name, a) }
	add("old-event-times", s.javaConsumer("subscribe", 1, nil, replayed))
	add("librdkafka-assign", s.librdkafkaConsumer("assign", 1, nil, orders))
	add("streams-exactly-once", s.streams(2, rig.Settings{"processing.guarantee": "exactly_once_v2", "transaction.timeout.ms": "60000"}))
	if s.version != oldKafka {
		add("streams-protocol", s.streams(2, rig.Settings{"group.protocol": "streams"}))
	}

	worker := rig.Merge(rig.WorkerSettings(r.address, r.name+"-workers", "http://"+freeport.Address()), slowRetries("consumer.", "producer.", "admin."), rig.Settings{
		"offset.flush.interval.ms": "10000", "fetch.max.wait.ms": "2000", "consumer.fetch.max.wait.ms": "5000", "consumer.client.id": "$ID-sink",
		"consumer.session.timeout.ms": "10000", // a task that stops without a broker cannot leave, and would delay the next rebalance
	})
	add("workers", &app{host: s.java, program: "connect", size: 1, settings: worker})
	s.add(r, "connect-"+r.name+"-sink", &app{program: "sink", topics: []string{orders}})
	s.add(s.origin, r.name+"-mirrored", s.javaConsumer("subscribe", 1, nil, orders))
	add("mirrored", &app{program: "mirror", topics: []string{r.name + "-origin." + orders}})
}

// planVictims adds the applications whose accidents a kcoord must undo.
func (s *site) planVictims(o *observer) {
	add := func(name string, harm *accident, a *app) {
		a.accident, a.rescuer = harm, o
		s.add(o.route, string(o.mode)+"-"+name, a)
	}
	manual := rig.Settings{"enable.auto.commit": "false"}
	javaIncremental, librdkafkaIncremental := rig.Settings{"group.protocol": "consumer"}, rig.Settings{"group.protocol": "consumer"}
	if s.version == oldKafka && o.mode != coordinated {
		javaIncremental = rig.Settings{"partition.assignment.strategy": "org.apache.kafka.clients.consumer.CooperativeStickyAssignor"}
		librdkafkaIncremental = rig.Settings{"partition.assignment.strategy": "cooperative-sticky"}
	}
	add("java-classic", resetBack, s.javaConsumer("subscribe", 2, manual, orders))
	add("java-incremental", resetForward, s.javaConsumer("subscribe", 2, rig.Merge(manual, javaIncremental), orders))
	add("java-assign", resetBack, s.javaConsumer("assign", 1, nil, orders))
	add("java-single", rewind, s.javaConsumer("subscribe", 1, manual, orders))
	add("java-latest", skipLostRecords,
		s.javaConsumer("subscribe", 1, rig.Merge(manual, rig.Settings{"auto.offset.reset": "latest"}), o.mode.trimmedTopic()))
	add("librdkafka-classic", deleteGroup, s.librdkafkaConsumer("subscribe", 2, nil, orders))
	add("librdkafka-incremental", deleteOffsets, s.librdkafkaConsumer("subscribe", 2, librdkafkaIncremental, orders, payments))
	add("streams-classic", resetStreams, s.streams(1, nil))
}

func (s *site) add(r *route, group string, a *app) {
	key := "group.id"
	if a.program == "streams" {
		key = "application.id"
	}
	a.route, a.group, a.settings = r, group, rig.Merge(a.settings, slowRetries(""), rig.Settings{key: group})
	a.startup.begin()
	s.apps = append(s.apps, a)
}

func (s *site) javaConsumer(program string, size int, more rig.Settings, topics ...string) *app {
	settings := rig.Settings{"auto.offset.reset": "earliest", "fetch.max.wait.ms": "5000", "metric.reporters": ""}
	return &app{host: s.java, program: program, size: size, topics: topics, settings: rig.Merge(settings, more)}
}

func (s *site) librdkafkaConsumer(program string, size int, more rig.Settings, topics ...string) *app {
	settings := rig.Settings{"auto.offset.reset": "earliest", "fetch.wait.max.ms": "5000"}
	if more["group.protocol"] == "" {
		// If its session ends while the broker is away, it joins as a new member, and the rebalance waits for the old one.
		settings["session.timeout.ms"] = "120000"
	}
	return &app{host: s.python, program: program, size: size, topics: topics, settings: rig.Merge(settings, more)}
}

func (s *site) streams(size int, more rig.Settings) *app {
	settings := rig.Settings{
		"state.dir": filepath.Join(s.t.TempDir(), "$ID"), "commit.interval.ms": "5000", "repartition.purge.interval.ms": "10000",
		"poll.ms": "1000", "main.consumer.fetch.max.wait.ms": "5000", "metric.reporters": "", "enable.metrics.push": "false",
	}
	return &app{host: s.java, program: "streams", size: size, topics: []string{orders}, settings: rig.Merge(settings, more)}
}

// slowRetries returns settings for the clients with these prefixes. By default, their retries would take the CPU from a
// broker that starts.
func slowRetries(prefixes ...string) rig.Settings {
	settings := rig.Settings{}
	for _, prefix := range prefixes {
		settings[prefix+"retry.backoff.ms"] = "1000"
		settings[prefix+"reconnect.backoff.ms"] = "2000"
		settings[prefix+"reconnect.backoff.max.ms"] = "3000"
	}
	return settings
}

// startApplications returns when all groups have committed.
func (s *site) startApplications() {
	s.announce("start of the applications")
	for _, a := range s.apps {
		rig.Check(s.t, a.scale(a.size))
	}
	for _, a := range s.apps {
		if a.program == "connect" {
			s.startConnectors(a.route, a.settings["listeners"])
		}
	}
	rig.Check(s.t, concurrently(s.apps, func(a *app) error {
		defer a.startup.end()
		return a.awaitProgress(s.t.Context())
	}))
	for _, o := range s.observers {
		s.expectTypesAndOwners(o)
	}
}

func (s *site) startConnectors(r *route, rest string) {
	rig.PutConnector(s.t, rest, r.name+"-sink", rig.Settings{"connector.class": "FileStreamSink", "file": os.DevNull, "topics": orders})
	const bytes = "org.apache.kafka.connect.converters.ByteArrayConverter"
	mirror := rig.Settings{
		"source.cluster.alias": r.name + "-origin", "source.cluster.bootstrap.servers": s.origin.address,
		"target.cluster.alias": r.name, "target.cluster.bootstrap.servers": r.address,
		"topics": orders, "groups": r.name + "-mirrored", "key.converter": bytes, "value.converter": bytes,
		"replication.factor": "1", "checkpoints.topic.replication.factor": "1", "offset-syncs.topic.replication.factor": "1",
		"offset-syncs.topic.location": "target", "sync.topic.acls.enabled": "false", "sync.topic.configs.enabled": "false",
		"sync.group.offsets.enabled": "true", "sync.group.offsets.interval.seconds": "5", "emit.checkpoints.interval.seconds": "5",
		"refresh.groups.interval.seconds": "20", "consumer.fetch.max.wait.ms": "2000",
		"offset.lag.max": "0", // with the default and these few records, the translated offsets would be a minute old
	}
	for _, class := range []string{"MirrorSourceConnector", "MirrorCheckpointConnector"} {
		rig.PutConnector(s.t, rest, r.name+"-"+class, rig.Merge(mirror, slowRetries("target.cluster."), rig.Settings{"connector.class": class}))
	}
}

// expectTypesAndOwners checks that no group has fallen back to another protocol or coordinator.
func (s *site) expectTypesAndOwners(o *observer) {
	groups, err := o.listGroups()
	rig.Check(s.t, err)
	for _, a := range o.apps() {
		wantType, wantOwner := cmp.Or(a.settings["group.protocol"], "classic"), "broker"
		if o.mode == coordinated && wantType != "streams" {
			wantOwner = "kcoord"
		}
		if g := groups[a.group]; g.GetType() != wantType || g.GetOwner() != wantOwner {
			s.t.Errorf("%s: group %s must have the type %s and the owner %s: %v", o, a.group, wantType, wantOwner, g)
		}
	}
}

// apps returns the applications that the observer judges. A watch also sees the mirror's copies of the gateway's groups.
func (o *observer) apps() []*app {
	return slices.DeleteFunc(slices.Clone(o.site.apps), func(a *app) bool { return a.route != o.route })
}
