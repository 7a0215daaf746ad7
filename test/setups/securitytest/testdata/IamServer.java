import com.fasterxml.jackson.databind.ObjectMapper;
import java.security.*;
import java.time.*;
import java.time.format.DateTimeFormatter;
import java.util.*;
import javax.security.auth.callback.CallbackHandler;
import javax.security.sasl.*;
import org.apache.kafka.common.errors.SaslAuthenticationException;
import org.apache.kafka.common.security.plain.PlainLoginModule;
import software.amazon.awssdk.auth.credentials.*;
import software.amazon.awssdk.auth.signer.Aws4Signer;
import software.amazon.awssdk.auth.signer.params.Aws4PresignerParams;
import software.amazon.awssdk.http.SdkHttpFullRequest;
import software.amazon.awssdk.regions.Region;
import software.amazon.msk.auth.iam.internals.*;

/**
 * A login module that gives a broker the mechanism AWS_MSK_IAM. It accepts a request only if AWS's library creates the same
 * one for localhost in eu-west-1. The secret of each access key is "secret-" and its id. Nothing is sent to AWS.
 */
public class IamServer extends PlainLoginModule implements SaslServerFactory, SaslServer {
    static final String MECHANISM = "AWS_MSK_IAM";

    static {
        var provider = new Provider(MECHANISM, "1", "for tests") {};
        provider.put("SaslServerFactory." + MECHANISM, IamServer.class.getName());
        Security.addProvider(provider);
    }

    private String user;

    public byte[] evaluateResponse(byte[] request) {
        try {
            Map<String, String> got = new ObjectMapper().readerForMapOf(String.class).readValue(request);
            String id = got.get("x-amz-credential").split("/")[0];
            Map<?, ?> want = sign(id, got);
            var differences = new HashSet<Object>(got.keySet());
            differences.addAll(want.keySet());
            differences.removeIf(key -> Objects.equals(got.get(key), want.get(key)));
            if (!differences.isEmpty()) throw new SaslAuthenticationException("wrong " + differences);
            user = id;
            return "{\"version\":\"2020_10_22\",\"request-id\":\"1\"}".getBytes();
        } catch (java.io.IOException | ReflectiveOperationException e) {
            throw new SaslAuthenticationException(e.toString());
        }
    }

    /** Runs the library's steps with the time of a request. Its public method always uses the current time. */
    static Map<?, ?> sign(String id, Map<String, String> request) throws ReflectiveOperationException {
        String token = request.get("x-amz-security-token"), secret = "secret-" + id;
        AwsCredentials credentials = token == null ? AwsBasicCredentials.create(id, secret) : AwsSessionCredentials.create(id, secret, token);
        var constructor = AuthenticationRequestParams.class.getDeclaredConstructors()[0];
        constructor.setAccessible(true);
        var params = (AuthenticationRequestParams) constructor.newInstance("2020_10_22", "localhost", credentials, Region.EU_WEST_1, request.get("user-agent"));
        var time = Instant.from(DateTimeFormatter.ofPattern("yyyyMMdd'T'HHmmssX").parse(request.get("x-amz-date")));
        var signing = Aws4PresignerParams.builder().awsCredentials(credentials).signingRegion(params.getRegion()).signingName(params.getServiceScope())
            .signingClockOverride(Clock.fixed(time, ZoneOffset.UTC)).expirationTime(time.plus(Duration.ofMinutes(15))).build();
        var signed = Aws4Signer.create().presign((SdkHttpFullRequest) step("createRequestForSigning", params), signing);
        return (Map<?, ?>) step("toKeyValueMap", signed, params);
    }

    static Object step(String name, Object... args) throws ReflectiveOperationException {
        var method = Arrays.stream(AWS4SignedPayloadGenerator.class.getDeclaredMethods()).filter(m -> m.getName().equals(name)).findAny().orElseThrow();
        method.setAccessible(true);
        return method.invoke(new AWS4SignedPayloadGenerator(), args);
    }

    public SaslServer createSaslServer(String mechanism, String protocol, String host, Map<String, ?> settings, CallbackHandler handler) { return new IamServer(); }
    public String[] getMechanismNames(Map<String, ?> settings) { return new String[] {MECHANISM}; }
    public String getMechanismName() { return MECHANISM; }
    public boolean isComplete() { return user != null; }
    public String getAuthorizationID() { return user; }
    public Object getNegotiatedProperty(String name) { return null; }
    public byte[] unwrap(byte[] data, int offset, int length) { throw new IllegalStateException(); }
    public byte[] wrap(byte[] data, int offset, int length) { throw new IllegalStateException(); }
    public void dispose() {}
}
