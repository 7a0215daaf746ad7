//go:build kafka && full

package conform

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// controllers is a quorum of Kafka's controllers. It supports the commands of .ci/cluster that scenarios use.
type controllers struct {
	t            *testing.T
	addresses    map[int]string // includes those of two nodes that may join later
	nodes        map[int]*controller
	staticVoters string
}

type controller struct {
	*rig.Process
	folder, directoryID string
	autoJoin            bool
}

func newControllers(t *testing.T) *controllers {
	return &controllers{t: t, addresses: map[int]string{}, nodes: map[int]*controller{}}
}

func (c *controllers) run(args ...string) (string, error) {
	id, err := strconv.Atoi(args[1])
	if err != nil {
		return "", err
	}
	switch command := strings.Join(slices.Concat(args[:1], args[2:]), " "); command {
	case "start", "start static":
		return c.start(id, command == "start static"), nil
	case "observer", "observer auto-join":
		if old := c.nodes[id]; old != nil {
			old.Kill()
		}
		c.nodes[id] = &controller{folder: c.t.TempDir(), autoJoin: command == "observer auto-join"}
		c.format(id, "--no-initial-controllers")
		return c.launch(id), nil
	case "start-node":
		return c.launch(id), nil
	case "kill":
		c.nodes[id].Kill()
		return "", nil
	case "pause":
		return "", c.nodes[id].Signal(syscall.SIGSTOP)
	case "resume":
		return "", c.nodes[id].Signal(syscall.SIGCONT)
	}
	return "", fmt.Errorf("unknown cluster command %q", args)
}

func (c *controllers) start(count int, static bool) string {
	for id := 1; id <= count+2; id++ {
		c.addresses[id] = freeport.Address()
	}
	var ids []int
	var voters, flags []string
	for id := 1; id <= count; id++ {
		c.nodes[id] = &controller{folder: c.t.TempDir()}
		voter := fmt.Sprint(id, "@", c.addresses[id])
		if !static {
			voter += ":" + base64.RawURLEncoding.EncodeToString([]byte(rand.Text()[:16]))
		}
		ids, voters = append(ids, id), append(voters, voter)
	}
	if static {
		c.staticVoters = strings.Join(voters, ",")
	} else {
		flags = []string{"--initial-controllers", strings.Join(voters, ",")}
	}
	for _, id := range ids {
		c.format(id, flags...)
	}
	return c.launch(ids...)
}

// properties writes a node's settings, and returns the file. The timeouts are those of .ci/cluster.
func (c *controllers) properties(id int) string {
	s := rig.Settings{
		"process.roles": "controller", "node.id": strconv.Itoa(id), "log.dirs": c.nodes[id].folder,
		"listeners": "CONTROLLER://" + c.addresses[id], "controller.listener.names": "CONTROLLER",
		"controller.quorum.auto.join.enable":    strconv.FormatBool(c.nodes[id].autoJoin),
		"controller.quorum.fetch.timeout.ms":    "3000",
		"controller.quorum.election.timeout.ms": "1000",
		"controller.quorum.request.timeout.ms":  "3000",
	}
	if c.staticVoters != "" {
		s["controller.quorum.voters"] = c.staticVoters
	} else {
		s["controller.quorum.bootstrap.servers"] = strings.Join(slices.Sorted(maps.Values(c.addresses)), ",")
	}
	return rig.WriteProperties(c.t, s)
}

func (c *controllers) format(id int, flags ...string) {
	args := []string{"format", "-t", "AAAAAAAAAAAAAAAAAAAAAQ", "-c", c.properties(id)}
	_, err := rig.Tool(c.t, "kafka.tools.StorageTool", append(args, flags...)...)
	rig.Check(c.t, err)
	meta, err := os.ReadFile(filepath.Join(c.nodes[id].folder, "meta.properties"))
	rig.Check(c.t, err)
	c.nodes[id].directoryID = string(regexp.MustCompile(`directory\.id=(.*)`).FindSubmatch(meta)[1])
}

// launch starts nodes, waits until they accept connections, and returns their lines.
func (c *controllers) launch(ids ...int) (lines string) {
	for _, id := range ids {
		cmd := rig.Java(c.t.Context(), rig.Jars(c.t, rig.KafkaVersion), "kafka.Kafka", c.properties(id))
		c.nodes[id].Process = rig.Background(c.t, fmt.Sprint("controller ", id), cmd)
	}
	for _, id := range ids {
		rig.Retry(c.t, fmt.Sprint("controller ", id, " to listen"), func() error {
			conn, err := net.Dial("tcp", c.addresses[id])
			if err == nil {
				conn.Close()
			}
			return err
		})
		lines += fmt.Sprintln(id, c.addresses[id], c.nodes[id].directoryID)
	}
	return lines
}
