using System.Globalization;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// One name that leads to all nodes, as container engines keep it, and how many must be there before they begin a
/// cluster: raft.bootstrap tasks.server:6379/3.
/// </summary>
internal sealed record BootstrapName(string Host, int Port, int Count)
{
    /// <summary>Its address, as if it were one node's.</summary>
    public string Address => HostNames.Join(Host, Port);

    /// <summary>Null when the text is something else, such as host:port.</summary>
    public static BootstrapName? Parse(string text) =>
        text.Split('/') is [var address, var count] && HostPort.TryParse(address, out string host, out int port)
        && int.TryParse(count, NumberStyles.None, CultureInfo.InvariantCulture, out int nodes) && nodes > 0
            ? new BootstrapName(host, port, nodes) : null;

    /// <summary>The addresses behind it now; none while it is not known.</summary>
    public Task<IReadOnlyList<string>> ResolveAsync(CancellationToken cancellation) =>
        HostNames.ResolveAsync(Address, cancellation);

    public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{Address}/{Count}");
}
