using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Execution;

/// <summary>Who asks for an earlier state, and the log index after which it has had its present rights.</summary>
internal readonly record struct PastUser(string Name, long RightsSince);

/// <summary>
/// Runs the reads of a proxy that ask for an earlier state, or for a position (<see cref="AsOfPayload"/>). Users and
/// slots are checked as of the present, and a state from before the user last gained a right counts as unknown.
/// </summary>
/// <remarks>
/// The state just before a write is right for the reads that precede it on its connection, because they had arrived
/// before it ran. So when a node fails after it has proposed the write, another node can still answer those reads.
/// </remarks>
internal sealed class AsOfReader(CommandRunner runner)
{
    private readonly CommandContext _context = runner.Context;
    private readonly PayloadCommands _commands = new(runner.Context.Table);

    private ChangeJournal Journal => _context.Databases.Journal;

    /// <summary>Whether a prepared read asks for an earlier state. It then needs no second attempt.</summary>
    public static bool IsInPast(in PreparedRequest request) =>
        !request.AsOf.IsEmpty && (AsOfKind)request.AsOf[0] != AsOfKind.Present;

    /// <summary>Adds a position to the reply of a WATCH that has just run in the present state.</summary>
    public void AddPosition(ProxyPosition position)
    {
        Journal.OnProxySeen();
        if (!_context.Reply.Head.StartsWith("+OK"u8))
            return;

        Span<byte> text = stackalloc byte["OK ".Length + ProxyPosition.MaxLength];
        "OK "u8.CopyTo(text);
        int length = "OK ".Length + position.Format(text["OK ".Length..]);
        _context.Reply.Clear();
        _context.Reply.SimpleString(text[..length]);
    }

    /// <summary>Runs a read for which <see cref="IsInPast"/> holds.</summary>
    /// <param name="request">The read.</param>
    /// <param name="at">The last applied entry.</param>
    /// <param name="present">This group, and the index and time of that entry.</param>
    /// <param name="client">The sender.</param>
    /// <param name="watches">For EXEC, the watched keys.</param>
    /// <param name="user">The sender's user.</param>
    public void Read(in PreparedRequest request, EntryPosition at, ProxyPosition present, EngineClient? client,
        WatchSet? watches, PastUser user)
    {
        ReadOnlySpan<byte> name = request.AsOf[1..];
        bool isToken = (AsOfKind)request.AsOf[0] == AsOfKind.Token;
        JournalPoint? point = isToken ? Journal.FindToken(name, AclText.Bytes(user.Name)) : FindPosition(name, present);
        if (point?.Index < user.RightsSince)
            point = null;

        if (request.Command?.Has(CommandTraits.Watches) == true)
        {
            Watch(request, at, present, client, point);
        }
        else if (watches is not null && (point is not { } exec || watches.AbortsExecAt(exec)))
        {
            _context.Reply.Clear();
            _context.Reply.NullArray();
        }
        else if (Writes(request))
        {
            Fail(ProxyProtocol.AsOfWrite);
        }
        else if (isToken && point is { } known)
        {
            Answer(request, at, present, client, known);
        }
        else
        {
            Fail(ProxyProtocol.AsOfLost);
        }
    }

    private JournalPoint? FindPosition(ReadOnlySpan<byte> text, ProxyPosition present) =>
        ProxyPosition.Parse(text) is { } position && position.Group == present.Group
            ? Journal.FindEndOfEntry(position.Index, position.Detail, present.Index) : null;

    /// <summary>A script is judged by the commands that it calls.</summary>
    private bool Writes(in PreparedRequest request)
    {
        if (request.Command is { } command)
            return IsWrite(command) || command.MayWait(request.Args);

        return _commands.Any(request.Payload.Span, IsWrite);

        static bool IsWrite(Command command) => command.EntersLog && command is not ScriptCommand;
    }

    private void Answer(
        in PreparedRequest request, EntryPosition at, ProxyPosition present, EngineClient? client, JournalPoint point)
    {
        PastState past = RunAt(request, at, present, client, point);

        // EVAL_RO and FCALL_RO are refused a write in the present too.
        bool isDeclaredRead = request.Command?.Has(CommandFlags.ReadOnly) == true;
        if (past.IsIncomplete)
            Fail(ProxyProtocol.AsOfLost);
        else if (past.HasRefusedWrite && !isDeclaredRead)
            Fail(ProxyProtocol.AsOfWrite);
    }

    /// <summary>
    /// Watches keys as if since an earlier place. The run in that state finds their expiries, and the journal has their
    /// changes. Without the place, the watch is broken from the start.
    /// </summary>
    private void Watch(
        in PreparedRequest request, EntryPosition at, ProxyPosition present, EngineClient? client, JournalPoint? point)
    {
        long brokenAt = WatchSet.BrokenFromStart;
        if (point is not { } known)
        {
            runner.Read(request, at, present.Detail, present.Detail, isByClusterTime: true, client);
        }
        else if (RunAt(request, at, present, client, known) is { IsIncomplete: false } past)
        {
            brokenAt = long.MaxValue;
            for (int i = 1; i < request.Args.Count; i++)
                brokenAt = Math.Min(brokenAt, past.FindBreakOfWatch(request.Database, request.Args[i]));
        }

        client?.WatchesToExtend?.OnCarried(brokenAt);

        // No group has the default position, so a watch that is carried once more stays broken.
        AddPosition(point is { } since ? present with { Index = since.Index, Detail = since.Time } : default);
    }

    private PastState RunAt(
        in PreparedRequest request, EntryPosition at, ProxyPosition present, EngineClient? client, JournalPoint point)
    {
        Databases databases = _context.Databases;
        PastState past = new(Journal, point);
        databases.Past = past;
        try
        {
            runner.Read(request, at, clusterTime: point.Time, now: point.Time, isByClusterTime: true, client);
        }
        finally
        {
            databases.Past = null;
            databases.Now = present.Detail;
        }

        return past;
    }

    private void Fail(ReadOnlySpan<byte> error)
    {
        _context.Reply.Clear();
        _context.Reply.Error(error);
    }
}
