using Raft.Core;
using Raft.Storage;
using Raft.Storage.Limping;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Peers;

namespace Redis.Server.Frontend.Hosting;

/// <summary>
/// Takes the readings of the <see cref="Conditions"/> that need more than a line. All methods run on any thread. What
/// can be wrong with any Raft node is detected in Raft.Storage, where RaftHealthCheck reads it too.
/// </summary>
internal static class Measurements
{
    // Raises no warning, and exports no sample.
    private const double NoValue = double.NaN;

    // By default, a condition holds at any value above 0.
    private static readonly Reading Healthy = new(0);

    /// <summary>Only a leader has the status of its peers.</summary>
    public static IEnumerable<Reading> PeerSilences(ModuleContext node)
    {
        foreach (PeerStatus peer in node.Group.Status?.Peers ?? [])
            yield return new Reading(peer.Silence.TotalSeconds) { Labels = [("peer", $"{peer.Id}")] };
    }

    public static Reading DiskSpace(ModuleContext node, long? freeBytes) =>
        new(freeBytes ?? NoValue, Limit: node.Group.Statistics.DiskWantedBytes);

    public static Reading MemoryPercent(ModuleContext node)
    {
        // A cache that evicts is full by design.
        long limit = node.Capacity.WriteLimit;
        if (node.Capacity.CanEvict || limit <= 0)
            return Healthy;

        return new Reading(100.0 * node.Capacity.UsedMemory / limit) { Hint = WhyNothingIsEvicted(node) };
    }

    public static Reading DataDifference(ModuleContext node)
    {
        StateDigests digests = node.Control.Digests;
        if (!digests.NeedsAttention)
            return Healthy;

        if (!digests.IsDiverged && digests.Latest is { Outcome: ComparisonOutcome.NoMajority } split)
            return Fault($"the data of nodes {string.Join(", ", split.Differing)} differs, and no majority agrees");

        string state = digests.IsDiverged
            ? "its data differs from the majority's, and it serves nothing until it has reloaded it"
            : "its data differed from the majority's and was reloaded";
        string cause = digests.HasDifferedAgain ? "; it has differed before, so the cause is probably a bug" : "";
        return Fault($"{state}{cause}; the folder '{digests.CopiesFolder}' may hold the only copy of acknowledged "
            + "writes: to find their keys, start a separate node from its file state-in-memory and compare");
    }

    public static Reading HeldEntry(ModuleContext node)
    {
        if (node.Status.Held is not { } held)
            return Healthy;

        string? remedy = held.Script is { } script ? $"If {UnkillableScript.RemedyFor(script, held.Index)}." : null;
        return new Reading(held.Index, $"it is held at {held}, and serves no data: see RAFT.HELD HELP. {remedy}".Trim())
        {
            Labels = [("command", held.Command), ("user", held.User)],
            Hint = remedy,
        };
    }

    public static Reading LongScript(ModuleContext node)
    {
        // In an outage, a script waits for a leader however short it is.
        if (Scripts.Of(node.Engine).Monitor.Unkillable is not { } script || node.Group.Is(NodeCondition.CannotCommit))
            return Healthy;

        long seconds = Math.Max((Platform.TickCount - script.StartedAt) / 1000, 1);
        string text = $"a script that has written has run for {seconds} s, and clients get BUSY. If {script.Remedy}";
        return new Reading(seconds, text) { Labels = [("script", script.Name)], Hint = $"If {script.Remedy}." };
    }

    /// <summary>One reading for each option's file: that of the certificate whose warning begins first.</summary>
    public static IEnumerable<Reading> CertificateExpiries(ModuleContext node) => node.Tls.CertificateExpiries
        .OrderBy(expiry => expiry.Left - expiry.Notice)
        .DistinctBy(expiry => expiry.Option)
        .Select(expiry => new Reading(expiry.Left.TotalSeconds, expiry.Warning, Limit: expiry.Notice.TotalSeconds)
        {
            Labels = [("option", expiry.Option)],
        });

    public static Reading OverdueSnapshotAge(ModuleContext node) =>
        node.Control.Snapshots.IsOverdue ? new Reading(SnapshotAge(node)) : Healthy;

    /// <summary>Seconds since the latest snapshot was written, or since startup if there is none.</summary>
    public static double SnapshotAge(ModuleContext node)
    {
        string? path = node.Status.SnapshotPath;
        if (File.Exists(path) && node.Control.Snapshots.Latest.Size > 0)
            return (Platform.UtcNow.UtcDateTime - File.GetLastWriteTimeUtc(path)).TotalSeconds;

        return (Platform.UnixMilliseconds - node.Status.StartedAt) / 1000.0;
    }

    public static IEnumerable<Reading> ClusterTimeAhead(ModuleContext node)
    {
        // A follower cannot tell this from its own clock being behind.
        if (node.Group.State.Role != RaftRole.Leader)
            return [];

        long seconds = node.Group.Clock.Ahead / 1000;
        string text = $"cluster time is {seconds} s ahead of the clocks, and runs at half speed for the next "
            + $"{2 * seconds} s. Until then EXPIREAT and EXAT expire early, and TTLs last longer";
        return [new Reading(seconds, text)];
    }

    public static Reading FormationWait(ModuleContext node) =>
        node.Membership.WaitReason is { } reason ? Fault($"it has no cluster yet: {reason}") : Healthy;

    /// <summary>Counts the faults of passwords and TLS that keep this node from connecting to others.</summary>
    public static Reading LinkRefusals(ModuleContext node)
    {
        List<string> refusals = [];
        PeerLink[] down = [.. node.Group.Links.Where(link => !link.IsConnected)];

        // A bad certificate does no harm until a link must be opened: one is down, or the node has yet to join.
        bool needsConnection = down.Length > 0 || !node.Group.IsStarted;
        if (needsConnection && node.Tls.PeerFault is { } faultOfOwnCertificate)
            refusals.Add(faultOfOwnCertificate);

        if (down.Length > 0 && node.NodeClient.LacksTls)
            refusals.Add($"it connects to other nodes without TLS: {NodeClient.TlsAdvice}");

        foreach (PeerLink link in down)
        {
            string symptom = $"it has no connection to node {link.NodeId}";
            string failure = link.LastFailure;
            if (failure.StartsWith("DENIED ", StringComparison.Ordinal))
                refusals.Add($"{symptom}, which is in protected mode and has no password");
            else if (LoginRefusal.IsLoginError(failure) || failure.Contains("certificate", StringComparison.Ordinal))
                refusals.Add($"{symptom}: {failure}");
        }

        return Reading.Count(refusals);
    }

    public static Reading ChangeStreamStall(ModuleContext node)
    {
        if (!node.Engine.State.Changes.IsStalled)
            return Healthy;

        return Fault(
            $"the cluster records no changes, because the key '{node.Engine.Options.ChangeStream?.Key}' of database 0 "
            + "holds another value. Rename or delete that key, or give change-stream another name");
    }

    public static Reading FoundingRisk(ModuleContext node)
    {
        bool hasMembers = node.Group.Links.Count > 0, hasGroups = node.Hooks.Topology?.Groups.Count > 1;
        if ((!hasMembers && !hasGroups) || node.Options.Configured?.Next is not { } next)
            return Healthy;

        string? step = hasMembers ? FoundingOptions.StepBeforeJoin(next) : null;
        step ??= hasGroups ? FoundingOptions.StepBeforeLink(next) : null;
        return step is null ? Healthy : Reading.Count($"This node {step}");
    }

    public static Reading PauseLeft(ModuleContext node)
    {
        PauseSpan pause = node.Clients.Pause.OfGroup;
        return pause.SecondsLeft is > 0 and long left
            ? new Reading(left) { Labels = [("commands", pause.Scope)] }
            : Healthy;
    }

    /// <summary>A long script makes members answer late, which says nothing about their machines.</summary>
    public static IEnumerable<Reading> LimpingMembers(ModuleContext node) =>
        node.Group.Is(NodeCondition.Busy) ? [Healthy] : MembersWith(node, LimpCause.Network, LimpCause.Processor);

    public static IEnumerable<Reading> BrokenLinks(ModuleContext node) => MembersWith(node, LimpCause.Link);

    /// <summary>A fault for each member that limps for one of the causes; without any, one healthy reading.</summary>
    private static IEnumerable<Reading> MembersWith(ModuleContext node, params LimpCause[] causes) =>
        node.Group.Limping.Members
            .Where(member => causes.Contains(member.Cause))
            .Select(member => Fault(member.Describe(observer: node.Group.Self.NodeId)) with
            {
                Labels = [("peer", $"{member.NodeId}"), ("cause", member.Cause.ToString().ToLowerInvariant())],
            })
            .DefaultIfEmpty(Healthy);

    /// <summary>A hint for an operator who has chosen an eviction policy, and so expects keys to be evicted.</summary>
    private static string? WhyNothingIsEvicted(ModuleContext node)
    {
        EvictionScope configuredScope = node.Options.Data.Eviction.Scope;
        if (configuredScope == EvictionScope.None)
            return null;

        string policy = node.Options.Table.Find("maxmemory-policy")!.Text;
        EvictionScope effectiveScope = node.Options.Data.Evicts; // None until maxmemory is set, whatever the policy
        return effectiveScope switch
        {
            EvictionScope.None => $"The policy {policy} evicts keys only once maxmemory is set.",
            EvictionScope.Volatile => $"The policy {policy} evicts only keys that have an expiry.",
            _ => null,
        };
    }

    private static Reading Fault(string text) => new(1, text);
}
