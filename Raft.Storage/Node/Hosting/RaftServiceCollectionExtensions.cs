using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Raft.Storage.Hosting;

namespace Raft.Storage;

/// <summary>Registers nodes that start and stop with the host (Microsoft.Extensions.Hosting).</summary>
public static class RaftServiceCollectionExtensions
{
    /// <summary>
    /// Adds a node: <c>services.AddRaftNode&lt;Counter, long&gt;().BindConfiguration("Raft")</c>. The container
    /// provides the node as <see cref="IRaftNode{TResult}"/>, and the state machine as <c>TStateMachine</c>. Both are
    /// singletons. Calls on the node wait until the host starts. Other hosted services can use the node during their
    /// own start and stop, regardless of the order of registration.
    /// </summary>
    /// <typeparam name="TStateMachine">The state machine. The container creates it, unless it is already
    /// registered.</typeparam>
    /// <typeparam name="TResult">The type of the state machine's results.</typeparam>
    /// <param name="services">The service collection.</param>
    /// <param name="name">For a program with several nodes: the key of both services, and the name of the
    /// options.</param>
    /// <returns>A builder for the node's settings.</returns>
    /// <exception cref="InvalidOperationException">A node with this name and result type is already
    /// registered.</exception>
    public static OptionsBuilder<RaftHostOptions> AddRaftNode<
        [DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicConstructors)] TStateMachine, TResult>(
        this IServiceCollection services, string? name = null)
        where TStateMachine : class, IStateMachine<TResult>
    {
        ArgumentNullException.ThrowIfNull(services);
        if (services.Any(other => other.ServiceType == typeof(IRaftNode<TResult>) && Equals(other.ServiceKey, name)))
        {
            throw new InvalidOperationException(
                $"There is an IRaftNode<{typeof(TResult).Name}> already. Give each a name of its own.");
        }

        services.TryAddKeyedSingleton<TStateMachine>(name);
        services.AddKeyedSingleton(name, (provider, _) => new HostedNode<TResult>(
            provider.GetRequiredService<IHostApplicationLifetime>()));
        services.AddKeyedSingleton<IRaftNode<TResult>>(name, (provider, _) =>
        {
            RaftHostOptions options = provider.GetRequiredService<IOptionsMonitor<RaftHostOptions>>().Get(name);
            return provider.GetRequiredKeyedService<HostedNode<TResult>>(name).Create(
                options.ToNodeOptions(provider.GetRequiredService<ILoggerFactory>()),
                provider.GetRequiredKeyedService<TStateMachine>(name), options.StopsHost);
        });
        services.AddSingleton<IHostedService>(provider =>
        {
            _ = provider.GetRequiredKeyedService<IRaftNode<TResult>>(name); // creates the node
            return provider.GetRequiredKeyedService<HostedNode<TResult>>(name);
        });
        if (name is not null)
        {
            services.AddSingleton(new NamedNodeChecks<TResult>.NodeName(name));
            services.TryAddTransient(NamedNodeChecks<TResult>.CreateCheck);
        }

        return services.AddOptions<RaftHostOptions>(name);
    }

    /// <summary>
    /// Adds a node with a <see cref="RaftStore"/>: <c>services.AddRaftStore().BindConfiguration("Raft")</c>. The
    /// container provides the store, and the node as <c>IRaftNode&lt;long&gt;</c>. To give the store JSON options or
    /// other settings, register your own instance first.
    /// </summary>
    /// <param name="services">The service collection.</param>
    /// <param name="name">For a program with several nodes: the service key, and the name of the options.</param>
    /// <returns>A builder for the node's settings.</returns>
    public static OptionsBuilder<RaftHostOptions> AddRaftStore(this IServiceCollection services, string? name = null)
    {
        // Left to itself, the container would pass any JSON options or serializer that it has for another purpose.
        services.TryAddKeyedSingleton(name, static (_, _) => new RaftStore());
        return services.AddRaftNode<RaftStore, long>(name);
    }

    /// <summary>
    /// Adds a node without a state machine, for leader election alone. The container provides it as
    /// <c>IRaftNode&lt;NoState&gt;</c>, for example to a <see cref="RaftLeaderService{TResult}"/>.
    /// </summary>
    /// <param name="services">The service collection.</param>
    /// <param name="name">For a program with several nodes: the service key, and the name of the options.</param>
    /// <returns>A builder for the node's settings.</returns>
    public static OptionsBuilder<RaftHostOptions> AddRaftNode(this IServiceCollection services, string? name = null) =>
        services.AddRaftNode<NoState, NoState>(name);

    /// <summary>
    /// Restores a backup into the directory of a registered node, with that node's settings, as the first node of a new
    /// cluster (<see cref="RaftNode.RestoreAsync"/>). Call it on one node only, before the host starts:
    /// <c>await app.Services.RestoreRaftNodeAsync(backup)</c>. Start the others with empty directories.
    /// </summary>
    /// <param name="services">The host's services.</param>
    /// <param name="backup">What <see cref="RaftNode{TResult}.BackupAsync"/> wrote.</param>
    /// <param name="name">The name with which the node was added, if any.</param>
    /// <param name="cancellationToken">Cancels the wait, but not work that has begun.</param>
    /// <exception cref="ArgumentException">A setting is missing or wrong, or no node has this name.</exception>
    /// <inheritdoc cref="RaftNode.RestoreAsync" path="/exception"/>
    public static Task RestoreRaftNodeAsync(
        this IServiceProvider services, Stream backup, string? name = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(services);
        return RaftNode.RestoreAsync(OptionsOf(services, name), backup, cancellationToken);
    }

    /// <summary>
    /// Calls <see cref="RaftNode.AcceptLossAsync"/> with the settings of a registered node. Call it for one start only,
    /// before the host starts, and then call the node's <see cref="IRaftNode{TResult}.RecoverAloneAsync"/>.
    /// </summary>
    /// <param name="services">The host's services.</param>
    /// <param name="name">The name with which the node was added, if any.</param>
    /// <param name="cancellationToken">Cancels the wait, but not work that has begun.</param>
    /// <exception cref="ArgumentException">A setting is missing or wrong, or no node has this name.</exception>
    /// <inheritdoc cref="RaftNode.AcceptLossAsync" path="/returns|/exception"/>
    public static Task<string?> AcceptRaftNodeLossAsync(
        this IServiceProvider services, string? name = null, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(services);
        return RaftNode.AcceptLossAsync(OptionsOf(services, name), cancellationToken);
    }

    private static RaftNodeOptions OptionsOf(IServiceProvider services, string? name) =>
        services.GetRequiredService<IOptionsMonitor<RaftHostOptions>>().Get(name)
            .ToNodeOptions(services.GetRequiredService<ILoggerFactory>());
}
