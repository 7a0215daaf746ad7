//go:build linux && kafka && full

package production

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/setups/access"
)

// checkStrangers tries each row of test/setups/access at kafka1: as its operator, as another user there, and from another address.
func (o *operator) checkStrangers() {
	t, m := o.t, o.site.machines[0]
	userOf := func(name string) access.Visitor {
		id, err := strconv.Atoi(strings.TrimSpace(rig.Output(t, m.command(t.Context(), "id -u "+name))))
		rig.Check(t, err)
		return access.Visitor{User: id, Network: fmt.Sprintf("/proc/%d/ns/net", m.process.PID())}
	}
	token := strings.TrimSpace(read(t, filepath.Join(o.site.laptop, "prometheus.token")))
	nobody, reader, remote := userOf("nobody"), userOf("nobody"), access.Visitor{}
	reader.Token = token
	for v, has := range map[access.Visitor]access.Role{userOf("operator"): access.Write, reader: access.Read, nobody: access.Anyone} {
		v.TryRoutes(t, "127.0.0.1:9095", has)
		v.TryCalls(t, "127.0.0.1:9094", has)
	}
	remote.TryRoutes(t, m.ip+":9095", access.Anyone)
	access.Visitor{Token: token}.TryRoutes(t, m.ip+":9095", access.Anyone, "/metrics")
	if _, err := remote.Dial(t.Context(), "", m.ip+":9094"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("the admin API from another address: %v", err)
	}
	for _, v := range []access.Visitor{nobody, remote} {
		o.expectRefusal(v, m.ip+":"+o.site.listeners[0].port, listGroups)
		o.expectRefusal(v, m.ip+":9096", describeCluster)
		o.expectRefusal(v, m.ip+":9096", greetAsNode)
	}
	for script, want := range map[string]string{"kcoord groups list": "add the user to the group kcoord", "ls /var/lib/kcoord/coordinator": "Permission denied"} {
		if got := rig.Output(t, m.command(t.Context(), "! sudo -u nobody "+script+" 2>&1")); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", script, got, want)
		}
	}
}

// expectRefusal checks that a port with TLS refuses a visitor without a certificate or a login.
func (o *operator) expectRefusal(v access.Visitor, address string, talk func(net.Conn) error) {
	nc, err := v.Dial(o.t.Context(), "", address)
	rig.Check(o.t, err)
	defer nc.Close()
	rig.Check(o.t, nc.SetDeadline(time.Now().Add(time.Minute)))
	if err := talk(tls.Client(nc, &tls.Config{InsecureSkipVerify: true})); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		o.t.Errorf("%s does not refuse %+v: %v", address, v, err)
	}
}

func listGroups(nc net.Conn) error {
	_, err := rawclient.Do(rawclient.New(nc), &kmsg.ListGroupsRequest{}, &kmsg.ListGroupsResponse{})
	return err
}

func describeCluster(nc net.Conn) error {
	resp := &kmsg.DescribeClusterResponse{}
	_, err := rawclient.Do(rawclient.New(nc), &kmsg.DescribeClusterRequest{}, resp)
	return errors.Join(err, kerr.ErrorForCode(resp.ErrorCode))
}

func greetAsNode(nc net.Conn) error {
	_, err := io.WriteString(nc, "\xffKQ\x01")
	if err == nil {
		_, err = nc.Read(make([]byte, 1))
	}
	return err
}
