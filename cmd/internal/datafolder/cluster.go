package datafolder

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/api/kafka/hostacl"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

// ClusterOf returns the id of the cluster that a data folder belongs to; "" if no cluster has used it yet.
func ClusterOf(folder string) (string, error) {
	if folder == "" {
		return "", nil
	}
	meta, err := readMeta(folder)
	return meta[meta.brokersKey()], err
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
	case configured == "" && owner != "" && owner != cluster && IsFormatted(folder):
		return usererror.Errorf("%w: its cluster id is %s, but the data folder %s belongs to cluster %s: correct upstream or --data, or follow https://github.com/kcoord/kcoord/blob/main/docs/operate/backup.md#rebuild-the-kafka-cluster",
			upstream.ErrOtherCluster, cluster, folder, owner)
	case configured == "" && owner != "" && owner != cluster:
		return usererror.Errorf("%w: its cluster id is %s, but the data folder %s belongs to cluster %s: correct upstream or --data, or keep these offsets for the new cluster with --set cluster.id=%s",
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

// writeCluster stores the id of the brokers' cluster.
func writeCluster(folder, cluster string) error {
	meta, err := readMeta(folder)
	if err != nil {
		return err
	}
	return remember(folder, meta.brokersKey(), cluster)
}

// HadNoAuthorizer reports whether the folder was last used with brokers that have no authorizer. It also returns true for a
// folder from an older release, which did not store this fact.
func HadNoAuthorizer(folder string) bool {
	meta, err := readMeta(folder)
	return err == nil && IsUsed(folder) && meta[authorizerKey] != "true"
}

// RememberAuthorizer stores whether the brokers may have an authorizer.
func RememberAuthorizer(folder string, mayHave bool) error {
	return remember(folder, authorizerKey, strconv.FormatBool(mayHave))
}

// HadHostACLs reports whether any ACL named a host when kcoord last read the ACLs. It returns nil if kcoord has never read them.
func HadHostACLs(folder string) *bool {
	meta, _ := readMeta(folder) // after an error, meta is empty
	if had, err := strconv.ParseBool(meta[hostACLsKey]); err == nil {
		return &had
	}
	return nil
}

// hostACLsFile has a checksum, and then all ACLs of the latest read. It exists only if one of them names a host. Releases before
// 0.9.0 ignore it.
const hostACLsFile = "host-acls"

// LastHostACLs returns the ACLs of kcoord's latest read, or nil if none of them named a host. If their file is missing or damaged,
// the ACLs of the result are unknown.
func LastHostACLs(folder string) *hostacl.Set {
	if had := HadHostACLs(folder); had == nil || !*had {
		return nil
	}
	content, _ := os.ReadFile(filepath.Join(folder, hostACLsFile)) // after an error, the checksum does not match
	sum, encoded, _ := strings.Cut(string(content), "\n")
	if sum != hexChecksum(encoded) {
		encoded = ""
	}
	return hostacl.Decode([]byte(encoded))
}

// RememberHostACLs stores whether an ACL names a host. If one does, it also stores the ACLs.
func RememberHostACLs(folder string, set *hostacl.Set) error {
	file := filepath.Join(folder, hostACLsFile)
	if set.IsEmpty() {
		if err := remember(folder, hostACLsKey, "false"); err != nil {
			return err
		}
		return os.RemoveAll(file)
	}
	encoded := string(set.Encode())
	return errors.Join(writeDurably(file, hexChecksum(encoded)+"\n"+encoded), remember(folder, hostACLsKey, "true"))
}
