using System.Diagnostics.CodeAnalysis;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.DataProtection;
using Microsoft.AspNetCore.DataProtection.KeyManagement;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Raft.Storage.AspNetCore;

namespace Raft.Storage;

/// <summary>Connects ASP.NET Core to a <see cref="RaftStore"/> that was added with <c>AddRaftStore</c>.</summary>
public static class RaftWebExtensions
{
    /// <summary>
    /// Serves a page with the store's members, tables, rows, indexes, queues and hot keys. It refuses everybody until
    /// you say who may see it: <c>app.MapRaftStore("/store").RequireAuthorization("operators")</c>.
    /// </summary>
    /// <param name="endpoints">The application, or a group of its routes.</param>
    /// <param name="pattern">The page's path.</param>
    /// <param name="name">The name with which the store was added, if any.</param>
    /// <param name="allowWrites">Whether its users may change rows, and retry or discard dead jobs.</param>
    /// <exception cref="InvalidOperationException">No store has this name.</exception>
    public static IEndpointConventionBuilder MapRaftStore(
        this IEndpointRouteBuilder endpoints, [StringSyntax("Route")] string pattern, string? name = null,
        bool allowWrites = false)
    {
        ArgumentNullException.ThrowIfNull(endpoints);
        IServiceProvider services = endpoints.ServiceProvider;
        StorePage page = new(
            StoreOf(services, name), name, allowWrites, services.GetRequiredService<ILogger<RaftStore>>());
        string[] methods = allowWrites ? [HttpMethods.Get, HttpMethods.Post] : [HttpMethods.Get];
        return endpoints.MapMethods(pattern, methods, (RequestDelegate)page.ServeAsync).WithMetadata(page);
    }

    /// <summary>Makes the store the <see cref="IDistributedCache"/>, which sessions and HybridCache use too.</summary>
    /// <param name="services">The service collection.</param>
    /// <param name="name">The name with which the store was added, if any.</param>
    public static IServiceCollection AddRaftCache(this IServiceCollection services, string? name = null) =>
        services.AddSingleton<IDistributedCache>(provider => new StoreCache(StoreOf(provider, name)));

    /// <summary>Keeps the key ring in the store, so that each node can read the cookies of the others.</summary>
    /// <param name="builder">The result of <c>AddDataProtection</c>.</param>
    /// <param name="name">The name with which the store was added, if any.</param>
    public static IDataProtectionBuilder PersistKeysToRaftStore(
        this IDataProtectionBuilder builder, string? name = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        builder.Services.AddOptions<KeyManagementOptions>().Configure<IServiceProvider>((options, provider) =>
            options.XmlRepository = new StoreKeyRing(StoreOf(provider, name), options));
        return builder;
    }

    /// <summary>
    /// Streams the items of a table and then their changes, as the server-sent events <c>reset</c>, <c>set</c> and
    /// <c>remove</c>. A client resumes at any node by its Last-Event-ID. The response ends when the host stops.
    /// </summary>
    /// <typeparam name="T">The type of the values, which are written with the application's JSON options.</typeparam>
    /// <param name="store">The store.</param>
    /// <param name="table">The table.</param>
    /// <param name="prefix">What the keys begin with.</param>
    public static IResult WatchAsEvents<T>(this RaftStore store, RaftTable<T> table, string prefix = "")
    {
        ArgumentNullException.ThrowIfNull(store);
        ArgumentNullException.ThrowIfNull(table);
        ArgumentNullException.ThrowIfNull(prefix);
        return new WatchResult<T>(store, table, prefix);
    }

    private static RaftStore StoreOf(IServiceProvider services, string? name) =>
        services.GetKeyedService<RaftStore>(name) ?? throw new InvalidOperationException(name is null
            ? "There is no RaftStore without a name. Call AddRaftStore(), or pass the name of your store."
            : $"There is no RaftStore with the name '{name}'. Call AddRaftStore(\"{name}\").");
}
