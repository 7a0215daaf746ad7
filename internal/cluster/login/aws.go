package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go/logging"
	"github.com/twmb/franz-go/pkg/sasl"
	msk "github.com/twmb/franz-go/pkg/sasl/aws"
)

// awsSessionName is the name of the session in which kcoord assumes an IAM role. It is the default of AWS's library for Java. The
// name is constant because it is part of the principal, which must not change when a connection logs in again.
const awsSessionName = "aws-msk-iam-auth"

var iamModule = module{
	mechanism: "AWS_MSK_IAM",
	handler:   "software.amazon.msk.auth.iam.IAMClientCallbackHandler",
	options: []string{
		"awsProfileName", "awsRoleArn", "awsRoleSessionName", "awsRoleExternalId", "awsStsRegion", "awsShouldUseFips",
		"awsRoleAccessKeyId", "awsRoleSecretAccessKey", "awsRoleSessionToken", "awsAddDefaultProviders",
		"awsDebugCreds", "awsMaxRetries", "awsMaxBackOffTimeMs", // these three have no effect
	},
}

// iam logs in to Amazon MSK. Unlike AWS's library for Java, it does not fall back to the default credentials if a profile
// or a role fails.
type iam struct {
	provider aws.CredentialsProvider
	limit    loginLimit
}

func withIAM(s Settings, options map[string]string) (sasl.Mechanism, error) {
	if err := iamModule.check(s, options); err != nil {
		return nil, err
	}
	if err := checkIAMOptions(options); err != nil {
		return nil, fmt.Errorf("%ssasl.jaas.config: %w", s.Prefix, err)
	}
	profile := options["awsProfileName"]
	c, err := loadAWSConfig(context.Background(), profile)
	if err != nil {
		return nil, err
	}
	if hasAccessKey(c) {
		c.Credentials = currentAccessKey(profile)
	}
	if options["awsRoleArn"] != "" {
		return &iam{provider: assumeRole(c, options)}, nil
	}
	return &iam{provider: c.Credentials}, nil
}

func (*iam) Name() string { return iamModule.mechanism }

func (m *iam) Authenticate(ctx context.Context, addr string) (sasl.Session, []byte, error) {
	limited, cancel := context.WithTimeout(ctx, endpointTimeout)
	defer cancel()
	c, err := m.provider.Retrieve(limited)
	if _, ok := errors.AsType[*processcreds.ProviderError](err); ok { // its text may contain the secret key
		return nil, nil, errors.New("the credential_process of the AWS profile gave no valid credentials: run it to see why")
	}
	if err != nil {
		return nil, nil, fmt.Errorf("cannot get AWS credentials (%w): check the role or the profile, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", err)
	}
	if err := m.limit.wait(ctx, addr); err != nil {
		return nil, nil, err
	}
	auth := msk.Auth{AccessKey: c.AccessKeyID, SecretKey: c.SecretAccessKey, SessionToken: c.SessionToken, UserAgent: "kcoord"}
	session, request, err := auth.AsManagedStreamingIAMMechanism().Authenticate(ctx, addr)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: set AWS_REGION", err)
	}
	return session, request, nil
}

// checkIAMOptions refuses options that do not clearly select one AWS identity.
func checkIAMOptions(options map[string]string) error {
	for _, name := range []string{"awsProfileName", "awsRoleArn"} {
		if value, isSet := options[name]; isSet && value == "" {
			return fmt.Errorf("%s is empty: set it, or remove it to use the default credentials", name)
		}
	}
	for _, rule := range []struct{ option, needs string }{
		{"awsRoleAccessKeyId", "awsRoleArn"},
		{"awsRoleExternalId", "awsRoleArn"},
		{"awsRoleAccessKeyId", "awsRoleSecretAccessKey"},
		{"awsRoleSecretAccessKey", "awsRoleAccessKeyId"},
		{"awsRoleSessionToken", "awsRoleAccessKeyId"},
	} {
		if options[rule.option] != "" && options[rule.needs] == "" {
			return fmt.Errorf("%s needs %s: add that option", rule.option, rule.needs)
		}
	}
	hasProfile, hasRole := options["awsProfileName"] != "", options["awsRoleArn"] != ""
	switch {
	case hasProfile && hasRole:
		return errors.New("awsProfileName and awsRoleArn name two identities: remove one; to assume the role with that profile, set AWS_PROFILE")
	case !hasProfile && !hasRole && strings.EqualFold(options["awsAddDefaultProviders"], "false"):
		return errors.New("awsAddDefaultProviders=false leaves no credentials: add awsProfileName or awsRoleArn")
	}
	return nil
}

// loadAWSConfig reads AWS's environment variables and files, and sends no request. An empty profile means the default
// credentials.
func loadAWSConfig(ctx context.Context, profile string) (aws.Config, error) {
	client := awshttp.NewBuildableClient().WithTimeout(endpointTimeout) // a hanging request would block all logins
	c, err := config.LoadDefaultConfig(ctx,
		config.WithSharedConfigProfile(profile),
		config.WithDefaultRegion("aws-global"),
		config.WithDefaultsMode(aws.DefaultsModeLegacy), // the mode "auto" would ask the instance's metadata service
		config.WithLogger(logging.Nop{}),
		config.WithHTTPClient(client),
		config.WithEndpointCredentialOptions(func(o *endpointcreds.Options) { o.HTTPClient = client }),
		config.WithCredentialsCacheOptions(renewEarly),
		config.WithAssumeRoleCredentialOptions(func(o *stscreds.AssumeRoleOptions) {
			o.RoleSessionName = cmp.Or(o.RoleSessionName, awsSessionName)
		}),
		config.WithWebIdentityRoleCredentialOptions(func(o *stscreds.WebIdentityRoleOptions) {
			o.RoleSessionName = cmp.Or(o.RoleSessionName, awsSessionName)
		}),
	)
	if err != nil {
		return c, fmt.Errorf("cannot read AWS's settings (%w): check the profile's name, the files in ~/.aws and the AWS_* variables", err)
	}
	for _, source := range c.ConfigSources {
		if p, ok := source.(config.SharedConfig); ok && profile != "" && !namesIdentity(p) {
			return c, fmt.Errorf("the AWS profile %s has no credentials: add them, or remove awsProfileName", profile)
		}
	}
	return c, nil
}

// namesIdentity reports whether an AWS profile has credentials. With a profile that has none, the SDK would fall back to the role
// of the machine.
func namesIdentity(p config.SharedConfig) bool {
	return p.Credentials.HasKeys() || cmp.Or(p.RoleARN, p.CredentialSource, p.CredentialProcess, p.SSOAccountID, p.LoginSession) != ""
}

// renewEarly makes the cache replace credentials before they expire. A session at the broker ends when its credentials expire.
func renewEarly(o *aws.CredentialsCacheOptions) { o.ExpiryWindow = 5 * time.Minute }

func hasAccessKey(c aws.Config) bool {
	return aws.IsCredentialsProvider(c.Credentials, credentials.StaticCredentialsProvider{})
}

// currentAccessKey reads the key for each login, because another process may renew it in AWS's files.
func currentAccessKey(profile string) aws.CredentialsProviderFunc {
	return func(ctx context.Context) (aws.Credentials, error) {
		c, err := loadAWSConfig(ctx, profile)
		if err != nil {
			return aws.Credentials{}, err
		}
		if !hasAccessKey(c) {
			return aws.Credentials{}, errors.New("the profile no longer has an access key")
		}
		return c.Credentials.Retrieve(ctx)
	}
}

func assumeRole(c aws.Config, options map[string]string) aws.CredentialsProvider {
	c.Region = cmp.Or(options["awsStsRegion"], c.Region)
	if id := options["awsRoleAccessKeyId"]; id != "" {
		c.Credentials = credentials.NewStaticCredentialsProvider(id, options["awsRoleSecretAccessKey"], options["awsRoleSessionToken"])
	}
	client := sts.NewFromConfig(c, func(o *sts.Options) {
		if strings.EqualFold(options["awsShouldUseFips"], "true") {
			o.EndpointOptions.UseFIPSEndpoint = aws.FIPSEndpointStateEnabled
		}
	})
	role := stscreds.NewAssumeRoleProvider(client, options["awsRoleArn"], func(o *stscreds.AssumeRoleOptions) {
		o.RoleSessionName, o.Duration = cmp.Or(options["awsRoleSessionName"], awsSessionName), time.Hour
		if id := options["awsRoleExternalId"]; id != "" {
			o.ExternalID = &id
		}
	})
	return aws.NewCredentialsCache(role, renewEarly)
}
