namespace Redis.Server.Modules.RedisReplication.Migration;

/// <summary>Changes options of the old servers and their Sentinels, so that any later run can undo that.</summary>
/// <remarks>
/// Each server keeps a note of its former values, in an option that has no effect outside a Redis Cluster. The note
/// changes in the same command as the values, so both are saved together, and lost together at a restart.
/// </remarks>
internal sealed class OldServerOptions(MigrationSite site)
{
    /// <summary>A paused master does not answer its Sentinels, and the pause may have to outlast an election.</summary>
    public static readonly TimeSpan MinDownAfter = TimeSpan.FromSeconds(30);

    // The note is this title, and then names and values. The option allows only dots as separators.
    private const string NoteOption = "cluster-announce-hostname", NoteTitle = "before-migrate";

    private const string Priority = "replica-priority", ReadOnly = "replica-read-only", Tls = "tls-replication";
    private const string PingPeriod = "repl-ping-replica-period", DownAfter = "down-after-milliseconds";

    // A password does not belong in the note, so only this run can restore the old master's own login.
    private ReplicaLogin? _formerLogin;

    /// <summary>Whether a hand-over has begun, whose pause no run has ended yet.</summary>
    public bool IsSourceSilenced => ReadNote(site.Source).ContainsKey(PingPeriod);

    /// <summary>Stops the old master's keepalives to its replicas, so that only a write changes its offset.</summary>
    public void SilenceSource() => Change(site.Source, PingPeriod, $"{int.MaxValue}");

    public void EndSilence() => ChangeBack(site.Source, PingPeriod);

    /// <summary>Keeps the Sentinels from promoting a server.</summary>
    public void Disqualify(RemoteServer server)
    {
        if (Change(server, Priority, "0") is { } before and not "0")
            site.Report($"{server} had {Priority} {before}, and now has 0");
    }

    /// <summary>Lets the old master follow the cluster. It keeps its own login if the cluster accepts that.</summary>
    public void PrepareSource()
    {
        ReplicaLogin own = ReplicaLogin.Of(site.Source);
        if (!site.Users.QueryCluster().AdmitsReplica(own))
        {
            _formerLogin ??= own.User == UserCopy.ReplicaUser ? null : own;
            site.Users.CreateReplicaUser().GiveTo(site.Source);
            site.Report($"{site.Source} logs in at the cluster as the new user {UserCopy.ReplicaUser}");
        }

        Change(site.Source, Tls, site.Cluster.UsesTls ? "yes" : "no");

        // A writable replica would acknowledge writes that never reach the cluster.
        Change(site.Source, ReadOnly, "yes");
    }

    public void RaiseDownAfter(SentinelView view)
    {
        long before = view.Master.Number(DownAfter);
        if (before >= MinDownAfter.TotalMilliseconds)
            return;

        Dictionary<string, string> note = ReadNote(site.Source);
        note.TryAdd(NameInNote(view), $"{before}");
        WriteNote(site.Source, note);
        site.Report($"raising {DownAfter} of {view.Sentinel} from {before} during the cut-over");
        SetDownAfter(view, $"{MinDownAfter.TotalMilliseconds:0}");
    }

    public void RestoreDownAfter() => site.Try($"the Sentinels may keep a raised {DownAfter}", () =>
    {
        Dictionary<string, string> note = ReadNote(site.Source);
        foreach (SentinelView view in site.QuerySentinels())
        {
            if (note.Remove(NameInNote(view), out string? before))
            {
                SetDownAfter(view, before);
                WriteNote(site.Source, note);
            }
        }
    });

    /// <summary>Gives the servers their options back, also in their files. Returns whether all have them.</summary>
    public bool Restore(IReadOnlyList<RemoteServer> servers)
    {
        RestoreDownAfter();
        bool areRestored = true;
        foreach (RemoteServer server in servers)
            areRestored &= site.Try($"{server} may still have {Priority} 0", () => Restore(server));

        return areRestored;
    }

    /// <summary>A file that has been generated anew lacks the note, and the Sentinels need a candidate.</summary>
    public void EnsureCandidates(IReadOnlyList<RemoteServer> servers)
    {
        if (site.Sentinels is null || servers.Any(server => server.Option(Priority) != "0"))
            return;

        site.Warn($"the former values of {Priority} are unknown, so all old servers get the default");
        foreach (RemoteServer server in servers)
        {
            server.SetOption(Priority, "100");
            site.Rewrite(server);
        }
    }

    private static Dictionary<string, string> ReadNote(RemoteServer server) =>
        server.Option(NoteOption)?.Split('.') is [NoteTitle, .. var words]
            ? words.Chunk(2).ToDictionary(pair => pair[0], pair => pair[^1]) : [];

    private static void WriteNote(
        RemoteServer server, Dictionary<string, string> note, params IEnumerable<string> optionsAndValues)
    {
        string text = string.Concat(note.Select(pair => $".{pair.Key}.{pair.Value}"));
        server.Require(["CONFIG", "SET", NoteOption, note.Count > 0 ? NoteTitle + text : "", .. optionsAndValues]);
    }

    /// <summary>Returns the value before; null if the server lacks the option, as one built without TLS does.</summary>
    private static string? Change(RemoteServer server, string option, string value)
    {
        if (server.Option(option) is not { } before)
            return null;

        Dictionary<string, string> note = ReadNote(server);
        note.TryAdd(option, before);
        WriteNote(server, note, option, value);
        return before;
    }

    private static void ChangeBack(RemoteServer server, params ReadOnlySpan<string> options)
    {
        Dictionary<string, string> note = ReadNote(server);
        foreach (string option in options)
        {
            if (note.Remove(option, out string? before))
                WriteNote(server, note, option, before);
        }
    }

    private static string NameInNote(SentinelView view) => view.Sentinel.Require("SENTINEL", "MYID").Text[..6];

    private void SetDownAfter(SentinelView view, string milliseconds) =>
        view.Sentinel.Require("SENTINEL", "SET", site.Sentinels!.Name, DownAfter, milliseconds);

    private void Restore(RemoteServer server)
    {
        // The tool has changed nothing at a server that refuses CONFIG.
        if (server.Option(Priority) is null)
            return;

        ChangeBack(server, Priority, ReadOnly, Tls);
        if (ReplicaLogin.Of(server).User == UserCopy.ReplicaUser)
        {
            (_formerLogin ?? ReplicaLogin.None).GiveTo(server);
            if (_formerLogin is null)
                site.Warn($"{server} now has no masteruser and masterauth. If it had any, set them again");
        }

        if (server.Info("server").Field("config_file").Length > 0)
            site.Rewrite(server);
    }
}
