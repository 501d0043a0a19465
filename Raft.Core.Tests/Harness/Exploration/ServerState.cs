namespace Raft.Core.Tests.Harness;

/// <summary>
/// One state of an explored server, with what the rules need to know about it. Logs are strings of terms, as in
/// <see cref="ExploredServer"/>.
/// </summary>
internal sealed class ServerState
{
    private readonly ServerState? _previous;
    private readonly ServerInput? _input;

    /// <param name="host">A server in this state. It is used up.</param>
    /// <param name="fingerprint">Identifies the state.</param>
    /// <param name="previous">A state that precedes this one, if any.</param>
    /// <param name="input">The input that leads from there to this state.</param>
    public ServerState(ExploredServer host, ulong fingerprint, ServerState? previous, ServerInput? input)
    {
        (Fingerprint, _previous, _input) = (fingerprint, previous, input);
        RaftServer server = host.Server;
        (Id, StoreId, Term, Leader) = (server.NodeId, server.State.StoreId, server.Term, server.Leader);
        (Log, Applied, LostEntry) = (host.Log, host.Applied, server.State.LostEntry);
        (IsWitness, IsReading, IsInstalling) = (host.IsWitness, host.IsReading, host.IsInstalling);
        Committed = Log[..(int)server.Cursors.Committed];
        HasUnsynced = server.Cursors.Synced < server.Cursors.Last;

        host.CutPower();
        (Durable, DurableLast) = (host.Log, host.Server.State.Log.Last);
        DurableVoters = [.. host.Server.Configuration.Members.Where(member => member.IsVoter)];
        MayCampaign = host.Server.State.MayCampaign && LostEntry == EntryId.None;
    }

    public ulong Fingerprint { get; }

    public int Id { get; }

    public long StoreId { get; }

    public long Term { get; }

    public int Leader { get; }

    public bool IsLeader => Leader == Id;

    public bool IsWitness { get; }

    public bool IsReading { get; }

    public bool IsInstalling { get; }

    public bool HasUnsynced { get; }

    public string Log { get; }

    public string Committed { get; }

    public string Applied { get; }

    public EntryId LostEntry { get; }

    /// <summary>The log that the server would have after a power cut.</summary>
    public string Durable { get; }

    public EntryId DurableLast { get; }

    public Member[] DurableVoters { get; }

    /// <summary>Whether the server could campaign with its durable log.</summary>
    public bool MayCampaign { get; }

    /// <summary>The transitions from this state that have been computed.</summary>
    public Dictionary<ServerInput, Transition> Transitions { get; } = [];

    /// <summary>Brings a new server into this state, because a server cannot be copied.</summary>
    public ExploredServer Replay(Search search)
    {
        if (_previous is null)
            return new ExploredServer(Id, search);

        ExploredServer host = _previous.Replay(search);
        host.Handle(_input!);
        return host;
    }

    internal sealed record Transition(
        ServerState Next, (int Link, ServerInput Delivery)[] Sent, bool BeginsRead, int? ReadSees);
}
