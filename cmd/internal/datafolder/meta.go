package datafolder

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/kcoord/kcoord/cmd/internal/config/properties"
	"github.com/kcoord/kcoord/internal/text/textfile"
)

// metaFile says which cluster and which quorum a data folder belongs to. Kafka's data folders have a file with the same
// name and format, and `kafka-metadata-quorum add-controller` reads it.
const metaFile = "meta.properties"

// The keys of metaFile. Kafka has the first three.
const (
	clusterKey    = "cluster.id" // the quorum's cluster id if the folder is formatted, and otherwise the brokers' cluster id
	nodeKey       = "node.id"
	directoryKey  = "directory.id"
	upstreamKey   = "upstream.cluster.id"   // the brokers' cluster id; only a formatted folder has this key
	votersKey     = "quorum.initial.voters" // a list of voters or one of the words below; only a formatted folder has it
	joinsKey      = "quorum.joins"          // "true" if Membership.Joins is set
	authorizerKey = "upstream.authorizer"   // "true" if the brokers may have an authorizer
	hostACLsKey   = "upstream.host.acls"    // whether an ACL named a host at the latest read
	restoreKey    = "quorum.restore"        // exists only while a restore is unfinished
	latestKey     = "restored.latest"       // see RestoredIsLatest
	untilKey      = "restored.until"        // see RestoredUntil; in Unix milliseconds

	standaloneVoters = "standalone"
	staticVoters     = "static"
	noVoters         = "none"
)

// meta is the content of metaFile.
type meta map[string]string

func readMeta(folder string) (meta, error) {
	text, err := textfile.Read(filepath.Join(folder, metaFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, dataFolderError(err)
	}
	// Values are stored without escapes, so a backslash in a cluster id stands for itself.
	entries, err := properties.Parse(strings.ReplaceAll(text, `\`, `\\`))
	if err != nil {
		return nil, dataFolderError(err)
	}
	m := meta{"version": "1"}
	for _, e := range entries {
		m[e.Key] = strings.TrimSpace(e.Value)
	}
	if err := checkComment(filepath.Join(folder, metaFile), text, m.format()); err != nil {
		return nil, err
	}
	return m, nil
}

func (m meta) write(folder string) error {
	return writeDurably(filepath.Join(folder, metaFile), withComment(m.format()))
}

// format returns the entries as the text of metaFile, which readMeta parses.
func (m meta) format() string {
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(m)) {
		if value := strings.TrimSpace(m[key]); value != "" {
			text.WriteString(key + "=" + value + "\n")
		}
	}
	return text.String()
}

// remembering serializes the changes of metaFile, because several goroutines of a server may make them.
var remembering sync.Mutex

// remember sets one key of metaFile.
func remember(folder, key, value string) error {
	remembering.Lock()
	defer remembering.Unlock()
	meta, err := readMeta(folder)
	if err != nil || meta[key] == value {
		return err
	}
	meta[key] = value
	return meta.write(folder)
}

func (m meta) isFormatted() bool { return m[votersKey] != "" }

// belongsToKafka reports whether Kafka wrote the file. The sign is a node id without a list of voters, because kcoord always
// stores the two together.
func (m meta) belongsToKafka() bool {
	return !m.isFormatted() && (m[nodeKey] != "" || m["broker.id"] != "")
}

// brokersKey returns the key that has the id of the brokers' cluster.
func (m meta) brokersKey() string {
	if m.isFormatted() {
		return upstreamKey
	}
	return clusterKey
}
