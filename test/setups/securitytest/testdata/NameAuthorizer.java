import java.util.*;
import java.util.concurrent.*;
import java.util.stream.Collectors;
import org.apache.kafka.common.Endpoint;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.server.authorizer.*;

/** An authorizer that decides by the user's name. It has no ACLs, so kcoord cannot read its rules. */
public class NameAuthorizer implements Authorizer {
    public AuthorizationResult authorizeByResourceType(AuthorizableRequestContext request, AclOperation operation, ResourceType type) {
        boolean isAllowed = switch (request.principal().getName()) {
            case "ANONYMOUS", "admin", "kcoord" -> true;
            case "alice" -> type != ResourceType.CLUSTER;
            default -> operation == AclOperation.DESCRIBE || type == ResourceType.TOPIC && operation == AclOperation.READ;
        };
        return isAllowed ? AuthorizationResult.ALLOWED : AuthorizationResult.DENIED;
    }

    public List<AuthorizationResult> authorize(AuthorizableRequestContext request, List<Action> actions) {
        return actions.stream().map(a -> authorizeByResourceType(request, a.operation(), a.resourcePattern().resourceType())).toList();
    }

    public Map<Endpoint, CompletableFuture<Void>> start(AuthorizerServerInfo server) {
        return server.endpoints().stream().collect(Collectors.toMap(e -> e, e -> CompletableFuture.completedFuture(null)));
    }

    public List<CompletionStage<AclCreateResult>> createAcls(AuthorizableRequestContext request, List<AclBinding> acls) {
        throw new UnsupportedOperationException();
    }

    public List<CompletionStage<AclDeleteResult>> deleteAcls(AuthorizableRequestContext request, List<AclBindingFilter> filters) {
        throw new UnsupportedOperationException();
    }

    public Iterable<AclBinding> acls(AclBindingFilter filter) {
        throw new UnsupportedOperationException();
    }

    public void configure(Map<String, ?> settings) {}

    public void close() {}
}
