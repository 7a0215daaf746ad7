package check

import (
	"context"
	"net"
	"os"
	"os/user"
	"strconv"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/internal/net/localuser"
	"github.com/kcoord/kcoord/internal/text/shell"
)

const securityPage = "https://github.com/kcoord/kcoord/blob/main/docs/operate/security.md"

// adminAPI checks that kcoord can start with the settings of its admin API, and says who may use it.
func (c *checker) adminAPI() {
	access := admin.Access{AsksKernel: true}
	if c.config.AdminTokens != "" {
		var err error
		if access.Tokens, err = admin.OpenTokens(c.config.AdminTokens); err != nil {
			c.add(Fail, "%v.", err)
			return
		}
	}
	switch isPublic := isOnNetwork(c.config.Admin); {
	case c.config.Admin != "" && access.Tokens != nil && !access.Tokens.HasWriter() && (isPublic || c.needsCertificates()):
		c.add(Warn, "Nobody can make changes through the admin API, because each call needs a token, and all tokens have the role read. Create a token with the role write.")
	case c.config.Admin == "", c.needsCertificates(), isPublic && access.Tokens != nil, !access.AdmitsOperators():
	case isPublic && !c.config.AdminSSL.HasKeystore():
		c.add(Fail, "The admin API on %s cannot identify callers from the network. Use a loopback address with --admin, or set admin.tokens.file and admin.ssl.keystore.location.", c.config.Admin)
	case isPublic:
		c.add(Warn, "The admin API on %s refuses all callers from the network, because it cannot identify them. Set admin.tokens.file or admin.ssl.client.auth=required.", c.config.Admin)
	default:
		c.operators()
	}
	if q := c.config.Quorum; q.Listen != "" && !q.SSL.HasKeystore() {
		c.add(OK, "The quorum port has no TLS, so all nodes must run as the same user.")
	}
}

func (c *checker) needsCertificates() bool {
	return c.config.AdminSSL.HasKeystore() && c.config.AdminSSL.ChecksClients()
}

// operators checks whether the person who ran "sudo -u kcoord kcoord check" can use the admin API without sudo, and warns if not.
// It skips the test if the command runs as root, because the command then cannot tell which user kcoord runs as.
func (c *checker) operators() {
	if name, group := os.Getenv("SUDO_USER"), localuser.OperatorGroup(); name != "" && group != "" && os.Geteuid() != 0 {
		person, err := user.Lookup(name)
		if err != nil {
			c.add(Warn, "The user %s needs sudo or a token for kcoord's commands, because kcoord finds the members of its group only in /etc/passwd and /etc/group.", name)
			return
		}
		if id, _ := strconv.Atoi(person.Uid); !localuser.ByID(id).IsOperator() {
			c.add(Warn, "The user %s needs sudo for kcoord's commands, and cannot open its page. Add each operator to kcoord's group:", name)
			c.addCommands(shell.Command("sudo usermod -aG %s %s", group, name))
			return
		}
	}
	c.add(OK, "Without a token, only root, kcoord's user and the members of its group can use the admin API, the page and the profiles.")
}

// metrics says whether Prometheus needs a token. It must run after the checks that look for an authorizer.
func (c *checker) metrics(context.Context) {
	switch needsToken := c.config.IsSecured() || c.config.AuthorizesIfNeeded() && c.hasAuthorizer; {
	case c.config.HTTP == "" || !needsToken:
	case c.config.AdminTokens == "" && !c.needsCertificates():
		c.add(Warn, "Prometheus gets no metrics, because they need a token in a secured cluster, and admin.tokens.file is not set. See %s#protect-the-metrics", securityPage)
	case c.config.AdminTokens == "":
		c.add(OK, "The cluster is secured, so Prometheus must use HTTPS with a client certificate for the metrics.")
	default:
		c.add(OK, "The cluster is secured, so Prometheus must send a token for the metrics.")
	}
}

func isOnNetwork(address string) bool {
	at, err := net.ResolveTCPAddr("tcp", address)
	return address != "" && err == nil && !at.IP.IsLoopback()
}
