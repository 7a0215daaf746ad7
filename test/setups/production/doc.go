// Package production follows docs/start/production.md, with the files in examples/production.
//
//	go test ./test/setups/production                        the page shows the files as they are, and its roll-out is short
//	go test -v -tags kafka,full ./test/setups/production    runs the page's commands, and logs their output
//
// TestPageOnAllBrokers boots three machines, and TestPageOnNewBrokers six. Each machine has its own network, files, processes
// and systemd, and a broker with SASL, TLS and ACLs. kcoord comes from the deb, and an ordinary user types the commands.
// TestMutualTLS repeats the roll-out with certificates, and TestFromRelease begins with the latest release and its page.
// TestChangingBrokers goes on with docs/operate/brokers.md, and asks a Prometheus for its alerts.
// TestGuard boots one machine, whose broker is a stand-in.
// The tests need root on Debian, and systemd, sudo, ip, ss, curl, OpenSSL 3, Prometheus and promtool.
// Only scp is a stand-in.
//
// # What counts as a failure
//
//   - A command fails, or prints something else than the page. No command gets a second attempt.
//   - The producer gets an error, or an application exits, stops committing, skips a record or loses a commit.
//   - After the roll-out, another address reaches a listener behind a sidecar without kcoord, or a broker does not verify transactions.
//   - An upgrade or a kill of kcoord restarts a broker, moves a partition's leader, or makes an application read a record twice.
//   - A renewed certificate or a new authority does not reach new connections, or disturbs the cluster in one of these ways.
//   - With sidecars on new brokers, an existing broker restarts, or its files or settings change.
//   - A broker whose server.properties a tool has replaced starts without kcoord.
//   - At the end, an order has no invoice or several.
package production
