using System.Net.Sockets;
using System.Text.Json;
using System.Text.Json.Nodes;
using Raft.Storage.Driver;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tools;

/// <summary>
/// The subcommand <c>status</c>. It gets the members of a Raft group from the node named on the command line (the
/// seed), and then queries each member. Lag is counted in log entries.
/// </summary>
internal sealed class ClusterStatus(string host, int port, NodeAccess access)
{
    private const string AdviceIfReached =
        "Others still reach it, so check the network link between the two, and whether it hangs";

    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan VerdictTimeout = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan WatchInterval = TimeSpan.FromSeconds(1);
    private static readonly JsonSerializerOptions Indented = new() { WriteIndented = true };

    // The group's warnings of which a follower that lags has an outdated view.
    private static readonly string[] WarningsOfLeader = FieldsOf("restore", "archive", "source");

    // The group's warnings in which each member may name a cause of its own.
    private static readonly string[] WarningsOfAnyMember = FieldsOf("maxmemory", "memory", "time");

    public static Subcommand Subcommand => new("status", "Shows all members of a cluster.", Define);

    private string TlsAdvice
    {
        get
        {
            if (access.Tls is null)
                return "If it needs TLS, add --tls and --cacert. Otherwise check that it runs, or name another node";
            if (access.Arguments.Contains("--cert"))
                return "If it runs, check --cacert and --cert; its log names a refusal";
            return "If it needs a client certificate, add --cert and --key. Check --cacert too, and that it uses TLS";
        }
    }

    private static void Define(SubcommandSyntax syntax)
    {
        syntax.Describe("The exit code is 0 if it has a leader, and 6 if not.");
        Lazy<IReadOnlyList<string>> node =
            syntax.Positional("host:port", "Any node.", SubcommandSyntax.Address, max: 1);
        Lazy<bool> watch = syntax.Flag("--watch", "Refresh every second.");
        Lazy<bool> json = syntax.Flag("--json", "Write JSON.");
        Lazy<bool> canStop = syntax.Flag(
            "--can-stop", "Only check that node: exit with 6 if stopping it now would cost the majority.");
        Lazy<NodeAccess> access = syntax.Connection();
        syntax.Handle(context =>
        {
            if (canStop.Value && (watch.Value || json.Value))
                throw syntax.Invalid("--can-stop cannot be combined with --watch or --json");

            (string host, int port) = HostPort.Parse(node.Value[0]);
            ClusterStatus status = new(host, port, access.Value);
            while (watch.Value)
            {
                context.Output.Write(json.Value ? "" : "\e[H\e[2J"); // clears the screen
                status.Show(context.Output, json.Value);
                Platform.Sleep(WatchInterval);
            }

            bool succeeded = canStop.Value ? status.CanStop(context.Output) : status.Show(context.Output, json.Value);
            return succeeded ? ExitCode.Success : ExitCode.CommandFailed;
        });
    }

    /// <summary>--can-stop: whether the given node can be stopped now without an outage.</summary>
    private bool CanStop(TextWriter output)
    {
        if (QuerySeed(output, json: false) is not { } seed)
            return false;
        MemberStatus[] otherVoters = [.. QueryPeers(seed).Where(member => member.IsVoting)];
        MemberStatus[] ready = [.. otherVoters.Where(IsReady)];
        Dictionary<int, DiskState> disks =
            ready.ToDictionary(member => (int)member.Id, member => ProbeDisk(member.Address, member.Info));
        disks[(int)seed.NodeId] = ProbeDisk($"{host}:{port}", seed);
        int[] withWorseDisks = StopCheck.FindUnable(disks, (int)seed.NodeId);
        (bool canStop, string reason) = StopCheck.Decide(
            seed.IsVoting, otherVoters.Length, otherVoters.Count(IsRunning), ready.Length, withWorseDisks);
        if (canStop && FindRefusalForDisks() is { } refusal)
        {
            output.WriteLine($"{host}:{port} {refusal}");
            return false;
        }

        output.WriteLine($"{host}:{port} {StopCheck.Describe((canStop, reason))}");
        return canStop;
    }

    /// <summary>
    /// Asks the seed whether the members' disks forbid stopping it, and returns its refusal or null. Unlike this tool,
    /// the seed also knows of full disks, and of a disk that has only just hung.
    /// </summary>
    private string? FindRefusalForDisks()
    {
        try
        {
            using RespClient connection = access.Connect(host, port, VerdictTimeout);
            string verdict = connection.Call("RAFT.NODE", "CANSTOP").Text;
            return StopCheck.IsRefusalForDisks(verdict) ? verdict : null;
        }
        catch (Exception exception) when (exception is IOException or NodeRefusalException)
        {
            return null;
        }
    }

    /// <summary>
    /// Detects a member's stalled disk from two readings of INFO: the reported sync time grows while the count of syncs
    /// does not. FindRefusalForDisks knows more, but not if this user may not send RAFT.NODE.
    /// </summary>
    private DiskState ProbeDisk(string address, RaftInfo? earlier)
    {
        if (earlier is null || earlier.SyncMicroseconds <= Acknowledgers.MinStallTime.TotalMicroseconds)
            return DiskState.Healthy;

        (string memberHost, int memberPort) = HostPort.Parse(address);
        RaftInfo later = RaftInfo.Query(memberHost, memberPort, ReplyTimeout, access) ?? earlier;
        bool hasSynced = later.Number("raft_fsync_count") != earlier.Number("raft_fsync_count");
        return !hasSynced && later.SyncMicroseconds > earlier.SyncMicroseconds ? DiskState.Stalled : DiskState.Healthy;
    }

    /// <summary>
    /// Whether a member has replied. A refused login counts, because members that already have a new password refuse
    /// this tool's login during a rollout.
    /// </summary>
    private static bool IsRunning(MemberStatus member) =>
        member.Info is not null || LoginRefusal.IsLoginError(member.Failure)
        || member.Failure == LoginRefusal.UnknownYet;

    /// <summary>Whether this tool, or one of the given members, is in contact with a member.</summary>
    private static bool IsReached(MemberStatus member, IEnumerable<MemberStatus> observers) => IsRunning(member)
        || observers.SelectMany(observer => observer.Info?.Members ?? [])
            .Any(link => link.Id == $"{member.Id}" && link.Answers);

    /// <summary>Whether a member has caught up with a leader. RAFT.HEALTH reports that without a login.</summary>
    private bool IsReady(MemberStatus member) =>
        IsRunning(member) && access.QueryHealth(member.Address, ReplyTimeout).IsReady;

    /// <summary>INFO raft of the given node. If it cannot be read, prints the reason and returns null.</summary>
    private RaftInfo? QuerySeed(TextWriter output, bool json)
    {
        RaftInfo? seed = RaftInfo.TryQuery(host, port, ReplyTimeout, access, out Exception? failure);
        if (failure is not null)
        {
            JsonObject error = new() { ["error"] = RaftInfo.RefusalIn(failure) ?? "no answer" };
            output.WriteLine(json ? error.ToJsonString(Indented) : Explain(failure));
        }
        return seed;
    }

    private string Explain(Exception failure) => failure switch
    {
        NodeRefusalException or NotANodeException => NodeRefusalException.Explain(failure),
        { InnerException: CertificateRefusedException refusal } => $"{host}:{port} is not trusted: {refusal.Reason}",
        { InnerException: SocketException cause } when !MayBeCausedByTls(cause) =>
            $"{host}:{port} does not answer ({failure.Message}). Check the address, start the node, or name another",
        _ => $"{host}:{port} does not answer. {TlsAdvice}",
    };

    private static bool MayBeCausedByTls(SocketException failure) =>
        failure.SocketErrorCode is SocketError.ConnectionReset or SocketError.ConnectionAborted or SocketError.Shutdown;

    private IEnumerable<MemberStatus> QueryPeers(RaftInfo seed) =>
        seed.Members.Select(member => QueryMember(member, seed.Field("raft_dbid")));

    /// <summary>Prints the status, and returns whether there is a leader.</summary>
    private bool Show(TextWriter output, bool json)
    {
        if (QuerySeed(output, json) is not { } seed)
            return false;
        // The given address may be that of a service, at which any member answers.
        string address = seed.Field("raft_address") is { Length: > 0 } own ? own : $"{host}:{port}";
        List<MemberStatus> members = [new(seed.NodeId, address, seed.IsVoting, seed, ""), .. QueryPeers(seed)];
        members.Sort((a, b) => a.Id.CompareTo(b.Id));
        long lastIndex = members.Max(m => m.Info?.Number("raft_current_index") ?? 0);
        long leader = LeaderOf(seed, members);
        if (json)
        {
            ShowJson(output, members, leader, lastIndex);
        }
        else
        {
            ShowTable(output, seed, members, leader, lastIndex);
            IReadOnlyList<GroupStatus> groups = GroupStatus.Query(host, port, access, ReplyTimeout);
            ShowShardGroups(output, groups);
            ClusterVerdict verdict = Judge(seed, members, leader, groups);
            if (verdict.OfMembers is { } headline && !seed.IsUninitialized)
                output.WriteLine($"{headline.Text}.");

            ShowWarnings(output, seed, members, leader);
            foreach ((PageWarning alert, string runbook) in verdict.Alerts)
                ShowGroupWarning(output, $"{alert.Summary}. {alert.Action} See docs/{runbook}");
        }
        output.Flush();
        return leader > 0;
    }

    private ClusterVerdict Judge(
        RaftInfo seed, List<MemberStatus> members, long leader, IReadOnlyList<GroupStatus> groups)
    {
        MemberFacts[] facts = [.. members.Select(FactsOf)];
        bool knowsMembers = seed.Number("raft_num_nodes") > 0;
        GroupFacts[] leaderless =
        [
            .. groups.Where(group => group.Leader.Length == 0 && group.Id != seed.Field("raft_dbid"))
                .Select(group => new GroupFacts(group.Id, group.Slots > 0, [.. group.Addresses.Select(HealthAt)])),
        ];
        return new ClusterVerdict(
            facts.First(member => member.Id == seed.NodeId), knowsMembers ? facts : [], leader > 0, leaderless);

        NodeVerdict HealthAt(string address) => access.QueryHealth(address, ReplyTimeout);

        MemberFacts FactsOf(MemberStatus member)
        {
            if (member.IsImpostor)
                return new(member.Id, member.IsVoting, new NodeVerdict(""), "does not answer");

            NodeVerdict health = HealthAt(member.Id == seed.NodeId ? $"{host}:{port}" : member.Address);
            string trouble = health.Answers ? "sends no figures" : health.Words;
            return new(member.Id, member.IsVoting, health, member.Info is null ? trouble : "");
        }
    }

    private MemberStatus QueryMember(RaftMember member, string clusterId)
    {
        string refusal = "";
        RaftInfo? answer = HostPort.TryParse(member.Address, out string memberHost, out int memberPort)
            ? RaftInfo.Query(memberHost, memberPort, ReplyTimeout, access, out refusal)
            : null;
        return MemberStatus.Create(member, clusterId, answer, refusal);
    }

    /// <summary>
    /// The id of the leader, or 0 if there is none. Only the highest term counts, because a partitioned leader of an
    /// earlier term may still claim to lead. The leader may be unreachable from here, for example because only the
    /// seed's port is forwarded. In that case, the leader id that the seed reports is used.
    /// </summary>
    private static long LeaderOf(RaftInfo seed, List<MemberStatus> members)
    {
        long term = members.Max(m => m.Info?.Term ?? 0);
        if (members.Find(m => m.Info is { IsLeader: true } info && info.Term == term) is { } leader)
            return leader.Id;
        if (seed.Term != term)
            return 0;
        return members.Find(m => m.Info is null && m.Id == seed.LeaderId)?.Id ?? 0;
    }

    private static void ShowJson(TextWriter output, List<MemberStatus> members, long leader, long lastIndex)
    {
        // JsonArray.Add<T> needs reflection, which the native AOT build lacks.
        JsonArray rows = new([.. members.Select(member => (JsonNode)member.ToJson(member.Id == leader, lastIndex))]);
        output.WriteLine(rows.ToJsonString(Indented));
    }

    /// <summary>Prints a line for each group of a sharded cluster.</summary>
    private static void ShowShardGroups(TextWriter output, IReadOnlyList<GroupStatus> groups)
    {
        if (groups.Count == 0)
            return;
        output.WriteLine();
        int width = MemberStatus.WidthOf(groups.Select(group => group.Leader));
        output.WriteLine(GroupStatus.Headings(width));
        foreach (GroupStatus group in groups)
            output.WriteLine(group.ToLine(width));
    }

    internal static void ShowTable(
        TextWriter output, RaftInfo seed, List<MemberStatus> members, long leader, long lastIndex)
    {
        string leading = leader > 0 ? $"node {leader}" : "none";
        string name = seed.Field("raft_cluster_name") is { Length: > 0 } given ? $" ({given})" : "";
        output.WriteLine(seed.IsUninitialized
            ? "not a member of a cluster yet"
            : $"cluster {seed.Field("raft_dbid")}{name}  term {seed.Term}  leader {leading}");
        int width = MemberStatus.WidthOf(members.Select(member => member.Address));
        int roleWidth = MemberStatus.RoleWidthOf(members);
        output.WriteLine(MemberStatus.Headings(width, roleWidth));
        foreach (MemberStatus member in members)
            output.WriteLine(member.ToLine(member.Id == leader, lastIndex, width, roleWidth));
        if (NewestView(seed, members, leader).Field("raft_source") is { Length: > 0 } source)
            output.WriteLine($"source {source}");
    }

    private static RaftInfo NewestView(RaftInfo seed, List<MemberStatus> members, long leader) =>
        members.Find(member => member.Id == leader)?.Info ?? seed;

    /// <summary>Prints all warnings, including those that only later releases know.</summary>
    internal static void ShowWarnings(TextWriter output, RaftInfo seed, List<MemberStatus> all, long leader)
    {
        MemberStatus[] members = [.. all.Where(member => member.Info is not null)];

        // Most warnings about the group are taken only from members that know the current leader. Of their texts the
        // longest is printed, because it includes the cause.
        RaftInfo[] awareOfLeader =
            [.. members.Select(one => one.Info!).Where(one => leader == 0 || one.LeaderId == leader)];
        IEnumerable<string> fields = members.SelectMany(member => member.Info!.Fields.Keys).Distinct()
            .Where(field => field.EndsWith("_warning", StringComparison.Ordinal));
        foreach (string field in fields)
        {
            if (WarningsOfLeader.Contains(field))
                ShowGroupWarning(output, NewestView(seed, all, leader).Field(field));
            else if (WarningsOfAnyMember.Contains(field))
                ShowDistinctWarnings(output, members, field);
            else if (Conditions.All.Any(row => row.IsOfGroup && row.Field == field))
                ShowGroupWarning(output, awareOfLeader.Select(info => info.Field(field)).MaxBy(text => text.Length));
            else if (field == Conditions.MemberSilent.Field)
                Array.ForEach(members, member => ShowSilence(output, member, all));
            else
                Array.ForEach(members, member => ShowNodeWarning(output, member, field));
        }

        IEnumerable<(string Node, double Ahead)> clocks = members
            .Where(member => member.Info!.ClockAhead is not null)
            .Select(member => ($"node {member.Id}", member.Info!.ClockAhead!.Value));
        foreach ((string node, Reading offset) in ClockComparison.WrongClocks([.. clocks]))
            output.WriteLine($"WARNING of {node}: {Conditions.ClockOff.Describe([offset], node)}");
    }

    /// <summary>A leader takes each silent member for down. This corrects its advice for those that are not.</summary>
    private static void ShowSilence(TextWriter output, MemberStatus leader, List<MemberStatus> members)
    {
        if (leader.Info!.Field(Conditions.MemberSilent.Field!) is [_, ..] warning)
        {
            string corrected = string.Join("; ", warning.Split("; ").Select(Correct));
            output.WriteLine($"WARNING of node {leader.Id}: {corrected}");
        }

        string Correct(string text)
        {
            MemberStatus? silent = members.Find(one => text.StartsWith($"Node {one.Id} ", StringComparison.Ordinal));
            return silent is not null && IsReached(silent, members.Except([leader]))
                ? text.Replace(Conditions.MemberSilent.Action.TrimEnd('.'), AdviceIfReached, StringComparison.Ordinal)
                : text;
        }
    }

    private static void ShowGroupWarning(TextWriter output, string? warning)
    {
        if (warning is [_, ..])
            output.WriteLine($"WARNING: {warning}");
    }

    private static void ShowDistinctWarnings(TextWriter output, MemberStatus[] members, string field)
    {
        foreach (string warning in members.Select(member => member.Info!.Field(field)).Distinct())
            ShowGroupWarning(output, warning);
    }

    private static void ShowNodeWarning(TextWriter output, MemberStatus member, string field)
    {
        if (member.Info?.Field(field) is [_, ..] warning)
            output.WriteLine($"WARNING of node {member.Id}: {warning}");
    }

    private static string[] FieldsOf(params string[] names) => Array.ConvertAll(names, name => $"raft_{name}_warning");
}
