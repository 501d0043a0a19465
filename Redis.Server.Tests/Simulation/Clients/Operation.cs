using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Scripting;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Tests.Simulation;

/// <summary>A moment of a run.</summary>
/// <param name="Time">Simulated time.</param>
/// <param name="Committed">The highest index that any node knew to be committed.</param>
/// <param name="Applied">The last index that the client's node had applied.</param>
/// <param name="Snapshots">How many snapshots the client's node had installed; negative while it installed one.</param>
internal readonly record struct Moment(TimeSpan Time, long Committed, long Applied, long Snapshots)
{
    public bool HasSnapshotUntil(Moment later) => Snapshots < 0 || Snapshots != later.Snapshots;
}

/// <summary>What a committed entry did for the request that it carries, according to the oracle.</summary>
internal sealed class Outcome(long index, int ordinal = 0)
{
    public long Index { get; } = index;

    /// <summary>The request's place among those that share the entry.</summary>
    public int Ordinal => ordinal;

    /// <summary>Null while the command is blocked; empty if the entry gave no reply.</summary>
    public byte[]? Reply { get; set; }

    /// <summary>The entry that gave the reply: a later one if the command was blocked.</summary>
    public long RepliedAt { get; set; } = index;
}

/// <summary>
/// One request of a generated client, what the client saw of it, and what the checks derive from that.
/// </summary>
internal sealed class Operation(ClientHistory client, Request request, Command? command, byte[] frame, Moment sent)
{
    public ClientHistory Client => client;

    public Request Request { get; } = request;

    /// <summary>The command inside RAFT.ONCE or RAFT, or else the request itself.</summary>
    public Request Inner { get; init; } = request;

    /// <summary>Of <see cref="Inner"/>; null if it is unknown or has the wrong number of arguments.</summary>
    public Command? Command => command;

    /// <summary><see cref="Inner"/> as RESP.</summary>
    public byte[] Frame => frame;

    /// <summary>The command's lower-case name.</summary>
    public string Name => command?.Container?.Name ?? command?.Name ?? "";

    public Moment Sent => sent;

    /// <summary>Where it ends in the connection's stream.</summary>
    public long EndOffset { get; set; }

    /// <summary>When its node had read all of it; null if it never has, or a proxy is between them.</summary>
    public TimeSpan? ArrivedAt => client.Proxy is null ? client.Connection.Socket?.Peer.ReadAt(EndOffset) : null;

    /// <summary>Whether a proxy has dropped the link to its node while it waited.</summary>
    public bool WasMoved => client.WasMoved(sent.Time, EndedAt);

    /// <summary>The later requests of its connection that were sent while it waited.</summary>
    public IEnumerable<Operation> Later =>
        client.Operations.SkipWhile(one => one != this).Skip(1).TakeWhile(one => one.Sent.Time <= EndedAt);

    /// <summary>Whether its reply is the only copy of what it removes. Scripts do not count.</summary>
    public bool MayPop { get; init; }

    public bool MayPopInScript => Token is null && command is ScriptCommand && !command.Has(CommandFlags.ReadOnly)
        && (Name != "eval" || (Inner.Args is [_, var source, ..] && ScriptPops.MayPop(Table.Value, source)));

    private static Lazy<CommandTable> Table { get; } = new(() => new CommandTable(Redis.Server.Node.Commands));

    public bool Subscribes => Name is "subscribe" or "psubscribe" or "ssubscribe";

    /// <summary>Whether it waits in an outage: it blocks, pops, subscribes or locks, or is a script or EXEC.</summary>
    public bool GetsNoError => command?.Has(CommandFlags.Blocking) == true || (Token is null
        && (MayPop || Name == "exec" || Name.EndsWith("subscribe", StringComparison.Ordinal)
            || (command is ScriptCommand && !command.Has(CommandFlags.ReadOnly))
            || (Name == "set" && Inner.Args.Length == 6 && Inner.Args.Any(arg => Ascii.EqualsIgnoreCase(arg, "nx")))));

    /// <summary>When it was answered, or else when its connection ended.</summary>
    public TimeSpan EndedAt => Reply is null ? client.EndedAt : Answered.Time;

    /// <summary>Those of its node while it waited.</summary>
    public Condition Conditions => client.Node.Past.During(sent.Time, EndedAt);

    /// <summary>Whether its node installed a snapshot while it waited.</summary>
    public bool MetSnapshot => (Reply is null ? client.End : Answered) is { } end && sent.HasSnapshotUntil(end);

    public Moment Answered { get; set; }

    /// <summary>Null if none arrived.</summary>
    public Reply? Reply { get; set; }

    public string? Token { get; set; }

    /// <summary>Whether it may block without a timeout.</summary>
    public bool MayBlockForever { get; init; }

    /// <summary>Whether it is a wait that CLIENT UNBLOCK or the stop of its node may have ended with null.</summary>
    public bool MayBeCutShort { get; set; }

    /// <summary>Whether its node was BUSY between its sending and its answer.</summary>
    public bool MetBusyNode { get; set; }

    /// <summary>The session in which it ran; null if an earlier request has left that unknown.</summary>
    public SessionState? Session { get; set; }

    /// <summary>Whether its reply depends on replicated state, so that the oracle has to explain it.</summary>
    public bool NeedsOracle { get; set; }

    /// <summary>Of EXEC: the requests that were queued.</summary>
    public IReadOnlyList<Operation>? Queued { get; set; }

    /// <summary>Whether it is an EXEC with conditions, such as IFEQ.</summary>
    public bool IsConditional => Name == "exec" && Inner.Args.Length > 1;

    /// <summary>Of EXEC: the WATCH requests that it depends on.</summary>
    public IReadOnlyList<Operation> Watches { get; set; } = [];

    /// <summary>The committed entries that carry it.</summary>
    public List<Outcome> Outcomes => field ??= [];

    /// <summary>Whether other requests have the same token, so that an entry may belong to any of them.</summary>
    public bool SharesEntries { get; set; }

    /// <summary>Whether the log has it as a write, up to an index.</summary>
    public bool HasWrittenBy(long index) => LogReplay.Writes(this) && Outcomes.Exists(one => one.Index <= index);

    public bool Met(Condition any) => (Conditions & any) != 0;

    public bool Got(string error) =>
        Reply is { Kind: '-' } && Reply.AsString.StartsWith(error, StringComparison.Ordinal);

    public override string ToString() => FormattableString.Invariant(
        $"{client.Name}@n{client.Node.Id} '{Shorten(Request.ToString())}' sent at {sent.Time.TotalMilliseconds:0.000} ms (committed {sent.Committed}), ")
        + (Reply is null ? "unanswered" : FormattableString.Invariant(
            $"answered {Shorten(Reply.ToString())} at {Answered.Time.TotalMilliseconds:0.000} ms (committed {Answered.Committed})"));

    private static string Shorten(string text) => text.Length <= 400 ? text : $"{text[..400]}...";
}
