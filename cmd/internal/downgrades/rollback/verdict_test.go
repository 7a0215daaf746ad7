package rollback

import (
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	mv "github.com/kcoord/kcoord/metadataversion"
)

func TestVerdicts(t *testing.T) {
	type levels map[string]int16
	const metadata, transaction = "metadata.version", "transaction.version"
	for name, c := range map[string]struct {
		to       string
		features levels
		isUsed   bool
		verdict  Verdict
		text     string // a pattern for the summary and the steps, one on each line
	}{
		"not finalized":    {"3.9.1", levels{metadata: 21}, false, Safe, `is safe\.$`},
		"newer release":    {"4.4", levels{metadata: 21}, true, Safe, `is safe\.$`},
		"finalized":        {"3.9.1", levels{metadata: 33}, false, Impossible, `is impossible: .* from 4.4-IV2 to 3.9-IV0, .*$`},
		"with losses":      {"3.9.1", levels{metadata: 23, transaction: 2}, true, Impossible, `is impossible.*$`},
		"within a release": {"4.4-IV0", levels{metadata: 33}, false, Impossible, `to 4.4-IV0.*$`},
		"dynamic voters":   {"3.8", levels{metadata: 21, "kraft.version": 1}, false, Impossible, `kraft.version from 1 to 0\.$`},
		"newer Kafka":      {"4.3", levels{metadata: 99}, false, Impossible, `after 4.4-IV2.*$`},
		"unknown version":  {"4.4", levels{metadata: 99}, false, Unknown, `^Cannot tell .* level 99.*$`},
		"unknown feature":  {"4.3", levels{metadata: 31, "new.version": 1}, false, Unknown, `^Cannot tell .* new.version.*$`},
		"ZooKeeper":        {"3.9.1", nil, false, Unknown, `^Cannot tell .*$`},
		"lower the version": {"4.0", levels{metadata: 27, transaction: 2, "eligible.leader.replicas.version": 1}, false, Safe,
			`safe after the steps below\.\nRun kafka-features.sh --bootstrap-server BROKER downgrade --feature metadata.version=25\. Through kcoord, .* crosses 4.1-IV0, .* add --unsafe\.\nWait .*$`},
		"level 2": {"3.9.1", levels{metadata: 21, transaction: 2}, false, Safe, `\n.*transaction.version=1\.\nRestart .*\nRun this check again.*$`},
		"level 1": {"3.9.1", levels{metadata: 21, transaction: 1}, false, Safe, `\n.*transaction.version=0\.\nWait .*$`},
		"level 1 with used ids": {"3.9.1", levels{metadata: 22, transaction: 1}, true, Lossy,
			`would lose .*\nRestart the consumers.*\nStop .*\nStop .*\nRestart all transactional producers, and commit .*\nRun this check again.*$`},
		"before KIP-915": {"3.3.2", levels{metadata: 7}, true, Lossy, `\nChoose Kafka 3.4.1 instead.*$`},
	} {
		t.Run(name, func(t *testing.T) {
			s, b := NewSurvey(must(mv.ParseTarget(c.to))), &brokers{t: t}
			if c.isUsed {
				b = usedBrokers(t)
			}
			var versions kmsg.ApiVersionsResponse
			for name, level := range c.features {
				versions.FinalizedFeatures = append(versions.FinalizedFeatures, kmsg.ApiVersionsResponseFinalizedFeature{Name: name, MaxVersionLevel: level})
			}
			s.NoteFeatures(&versions)
			for _, log := range Logs {
				must(s.ReadTopic(t.Context(), cluster.New(b), log, func(float64) {}))
			}
			r := s.Finish()
			text := r.Summary
			for _, step := range r.Steps {
				text += "\n" + step
			}
			if r.Verdict != c.verdict || !regexp.MustCompile(c.text).MatchString(string(text)) {
				t.Errorf("%s: %s", r.Verdict, text)
			}
		})
	}
}

func TestStepsLogIn(t *testing.T) {
	s := &Survey{Bootstrap: "kafka:9093", CommandConfig: "my admin.properties"}
	const want = "Run kafka-features.sh --bootstrap-server kafka:9093 --command-config 'my admin.properties' describe."
	if got := s.runFeatures("describe."); got != want {
		t.Errorf("got %s", got)
	}
}
