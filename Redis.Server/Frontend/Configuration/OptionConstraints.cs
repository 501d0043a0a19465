namespace Redis.Server.Frontend.Configuration;

/// <summary>Defines all constraints between two options.</summary>
internal static class OptionConstraints
{
    /// <summary>
    /// The options that name a file of the server. Relative paths are resolved against the data directory.
    /// </summary>
    private static readonly string[] Files =
        ["raft.log-filename", "dbfilename", "aclfile", "logfile", "pidfile", "unixsocket"];

    /// <summary>Two ports that must differ, unless they are 0.</summary>
    public static OptionConstraint DistinctPorts(OptionTable table, string one, string other) =>
        new(one, other, () =>
        {
            string port = table.Find(one)!.Text;
            bool isShared = port != "0" && port == table.Find(other)!.Text;
            return isShared ? $"{one} and {other} cannot both be {port}" : null;
        });

    public static IEnumerable<OptionConstraint> Create(ServerOptions options)
    {
        RaftSection raft = options.Raft;
        yield return RequireLonger("raft.election-timeout", () => raft.ElectionTimeout, "raft.request-timeout",
            () => raft.RequestTimeout);
        yield return RequireLonger("raft.election-timeout", () => raft.ElectionTimeout, "raft.periodic-interval",
            () => raft.PeriodicInterval);
        foreach (string tls in (string[])["tls-cluster", "raft.tls-enabled"])
        {
            yield return new OptionConstraint(tls, "tls-port", () => options.PeersUseTls && options.Tls.Port == 0
                ? $"{tls} needs a tls-port at which the other nodes reach this one" : null);
        }

        yield return new OptionConstraint("raft.standalone", "raft.follower-proxy", () =>
            raft is { IsStandalone: true, Forwards: false }
                ? "raft.standalone needs raft.follower-proxy yes: a standalone Redis does not redirect" : null);
        yield return DistinctPorts(options.Table, "port", "tls-port");
        foreach ((string one, string other) in Combinations(Files))
        {
            yield return new OptionConstraint(one, other, () => PathOf(one) is { } path && path == PathOf(other)
                ? $"{one} and {other} name the same file, {path}" : null);
        }

        string TextOf(string name) => options.Table.Find(name)!.Text;

        // Several options may name the same device, such as /dev/null.
        string? PathOf(string name) =>
            TextOf(name) is { Length: > 0 } path && !path.StartsWith("/dev/", StringComparison.Ordinal)
                ? options.ResolvePath(path) : null;
    }

    /// <summary>
    /// Requires a timeout to exceed an interval. If the election timeout is not longer than the heartbeat and timer
    /// intervals, followers start elections endlessly.
    /// </summary>
    private static OptionConstraint RequireLonger(string timeoutName, Func<TimeSpan> timeout, string intervalName,
        Func<TimeSpan> intervalLength) =>
        new(timeoutName, intervalName, () => timeout() > intervalLength() ? null
            : $"{timeoutName} ({timeout().TotalMilliseconds}) has to be longer than {intervalName} ({intervalLength().TotalMilliseconds}), better several times as long");

    private static IEnumerable<(string One, string Other)> Combinations(string[] names) =>
        names.SelectMany((one, i) => names.Skip(i + 1).Select(other => (one, other)));
}
