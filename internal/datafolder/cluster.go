package datafolder

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/usererror"
)

// metaFile contains the id of the cluster that a data folder belongs to. Kafka's data folders have a file with the same
// name and format.
const metaFile = "meta.properties"

const clusterKey = "cluster.id="

// ClusterOf returns the id of the cluster that a data folder belongs to; "" if no cluster has used it yet.
func ClusterOf(folder string) (string, error) {
	if folder == "" {
		return "", nil
	}
	meta, err := os.ReadFile(filepath.Join(folder, metaFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", dataFolderError(err)
	}
	for line := range strings.Lines(string(meta)) {
		if id, is := strings.CutPrefix(line, clusterKey); is {
			return strings.TrimSpace(id), nil
		}
	}
	return "", nil
}

// ClaimCluster assigns a data folder to the first cluster that it is used with. It refuses other clusters, because
// producer ids, topic ids and offsets are only valid in one cluster.
//
// An operator can assign the folder to another cluster with the setting cluster.id, which is passed as the argument
// configured. Then ClaimCluster retires the producer ids in the folder, because the new cluster may give them to other
// producers.
func ClaimCluster(folder, configured, cluster string, retireProducers func(reason string) error) error {
	owner, err := ClusterOf(folder)
	switch {
	case err != nil:
		return err
	case configured != "" && configured != cluster:
		return usererror.Errorf("%w: its cluster id is %s, but the setting cluster.id is %s: correct upstream or cluster.id", upstream.ErrOtherCluster, cluster, configured)
	case configured == "" && owner != "" && owner != cluster:
		return usererror.Errorf("%w: its cluster id is %s, but the data folder %s belongs to cluster %s: use another folder with --data, or keep these offsets for the new cluster with --set cluster.id=%s",
			upstream.ErrOtherCluster, cluster, folder, owner, cluster)
	case owner == cluster:
		return nil
	case owner != "":
		if err := retireProducers(fmt.Sprintf("the setting cluster.id moved the data folder from cluster %s to cluster %s", owner, cluster)); err != nil {
			return err
		}
	}
	return writeCluster(folder, cluster)
}

// writeCluster replaces the cluster id in metaFile and keeps the other lines.
func writeCluster(folder, cluster string) error {
	file := filepath.Join(folder, metaFile)
	meta, err := os.ReadFile(file)
	if errors.Is(err, os.ErrNotExist) {
		meta, err = []byte("version=1\n"), nil
	}
	if err != nil {
		return dataFolderError(err)
	}
	var text strings.Builder
	for line := range strings.Lines(string(meta)) {
		if !strings.HasPrefix(line, clusterKey) {
			text.WriteString(strings.TrimRight(line, "\r\n") + "\n")
		}
	}
	text.WriteString(clusterKey + cluster + "\n")
	return writeDurably(file, text.String())
}
