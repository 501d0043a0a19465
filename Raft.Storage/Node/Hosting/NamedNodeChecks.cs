using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Raft.Storage.Hosting;

/// <summary>Runs a <see cref="RaftHealthCheck{TResult}"/> on keyed nodes, which its constructor cannot get.</summary>
internal sealed class NamedNodeChecks<TResult>(IServiceProvider services, string[] names)
{
    public static RaftHealthCheck<TResult> CreateCheck(IServiceProvider services)
    {
        string[] names = [.. services.GetServices<NodeName>().Select(node => node.Name)];
        return new RaftHealthCheck<TResult>(services.GetRequiredKeyedService<IRaftNode<TResult>>(names[0]))
        {
            NamedNodes = new NamedNodeChecks<TResult>(services, names),
        };
    }

    public async Task<HealthCheckResult> CheckAsync(HealthCheckContext context, CancellationToken cancellation)
    {
        string? own = Array.Find(names, name => name == context.Registration?.Name);
        if (own is null && services.GetService<IRaftNode<TResult>>() is { } unnamed)
        {
            return await new RaftHealthCheck<TResult>(unnamed).CheckHealthAsync(context, cancellation)
                .ConfigureAwait(false);
        }

        string[] chosen = own is null ? names : [own];
        HealthCheckResult[] results = await Task.WhenAll(chosen.Select(name =>
            new RaftHealthCheck<TResult>(services.GetRequiredKeyedService<IRaftNode<TResult>>(name))
                .CheckHealthAsync(context, cancellation))).ConfigureAwait(false);
        HealthCheckResult worst = results.MinBy(result => result.Status);
        if (worst.Status == HealthStatus.Healthy)
            return worst;

        IEnumerable<string> faults = chosen.Zip(results, (name, result) => (name, result))
            .Where(node => node.result.Status != HealthStatus.Healthy)
            .Select(node => $"{node.name}: {node.result.Description}");
        return new HealthCheckResult(worst.Status, string.Join(' ', faults), worst.Exception);
    }

    /// <summary>Registered once for each keyed node, because a container does not list its keys.</summary>
    internal sealed record NodeName(string Name);
}
