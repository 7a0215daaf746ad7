//go:build kafka

package securitytest

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func java(t *testing.T) library {
	jars := rig.Jars(t, rig.KafkaVersion)
	return library{
		"java", inProgram(javaSettings, func(ctx context.Context) *exec.Cmd { return rig.Java(ctx, jars, "testdata/Jobs.java") }),
		"GroupAuthorizationException", "TransactionalIdAuthorizationException", "SaslAuthenticationException", true,
	}
}

func librdkafka(t *testing.T) library {
	python, err := rig.Python(rig.ConfluentKafka)
	rig.Check(t, err)
	return library{
		"librdkafka", inProgram(librdkafkaSettings, func(ctx context.Context) *exec.Cmd { return exec.CommandContext(ctx, python, "testdata/jobs.py") }),
		"Group authorization failed", "TRANSACTIONAL_ID_AUTHORIZATION_FAILED", "_AUTHENTICATION", true,
	}
}

// inProgram runs jobs in another process. The process reads a line for each job, with name, input, output,
// subscription, protocol and the client's settings, separated by tabs. It prints a line with name and result for each job.
func inProgram(settings func(identity) []string, command func(context.Context) *exec.Cmd) runner {
	return func(ctx context.Context, jobs []job, report func(job, string)) error {
		var input, log strings.Builder
		pending := map[string]job{}
		for _, j := range jobs {
			fields := []string{
				j.name, j.input, j.output, cmp.Or(j.pattern, j.input), string(j.protocol), "client.id=" + j.name, "bootstrap.servers=" + j.address,
				"security.protocol=" + protocols[j.listener], "enable.metrics.push=false",
			}
			fmt.Fprintln(&input, strings.Join(append(fields, settings(j.identity)...), "\t"))
			pending[j.name] = j
		}
		cmd := command(ctx)
		cmd.Stdin, cmd.Stderr = strings.NewReader(input.String()), &log
		out, err := cmd.StdoutPipe()
		if err = cmp.Or(err, cmd.Start()); err != nil {
			return err
		}
		for lines := bufio.NewScanner(out); lines.Scan(); {
			name, result, _ := strings.Cut(lines.Text(), " ")
			if j, ok := pending[name]; ok {
				report(j, result)
				delete(pending, name)
			}
		}
		_ = cmd.Wait()
		if len(pending) > 0 {
			return fmt.Errorf("%v, without a result for %v:\n%s", cmd.ProcessState, slices.Sorted(maps.Keys(pending)), log.String()[max(0, log.Len()-2000):])
		}
		return nil
	}
}

func javaSettings(i identity) []string {
	settings := []string{"ssl.truststore.type=PEM", "ssl.truststore.location=" + rig.SecuredFile("ca.crt"), "metric.reporters="}
	module, options := "scram.Scram", fmt.Sprintf("username=%q password=%q", i.user, i.password)
	switch i.mechanism {
	case "":
		return append(settings, "ssl.keystore.type=PEM", "ssl.keystore.location="+rig.SecuredFile(i.user+".pem"))
	case "PLAIN":
		module = "plain.Plain"
	case "OAUTHBEARER":
		module, options = "oauthbearer.OAuthBearer", fmt.Sprintf("unsecuredLoginStringClaim_sub=%q", i.user)
	}
	return append(settings, "sasl.mechanism="+i.mechanism,
		fmt.Sprintf("sasl.jaas.config=org.apache.kafka.common.security.%sLoginModule required %s;", module, options))
}

func librdkafkaSettings(i identity) []string {
	settings := []string{"ssl.ca.location=" + rig.SecuredFile("ca.crt")}
	switch i.mechanism {
	case "":
		return append(settings, "ssl.key.location="+rig.SecuredFile(i.user+".pem"), "ssl.certificate.location="+rig.SecuredFile(i.user+".crt"))
	case "OAUTHBEARER":
		settings = append(settings, "enable.sasl.oauthbearer.unsecure.jwt=true", "sasl.oauthbearer.config=principal="+i.user)
	default:
		settings = append(settings, "sasl.username="+i.user, "sasl.password="+i.password)
	}
	return append(settings, "sasl.mechanism="+i.mechanism)
}
