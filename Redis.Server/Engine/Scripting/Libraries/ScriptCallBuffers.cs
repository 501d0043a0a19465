using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting.Lua;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Scripting.Libraries;

/// <summary>
/// Holds the RESP request and reply of the command that a script calls, within a length limit on which all nodes agree.
/// </summary>
/// <remarks>
/// A writer drops (discards) its data for two reasons. In any script, it does so if MayGrowTo refuses a length. If
/// CanBeDropped is set, it also does so when this node runs out of memory. Both set IsDropped.
/// </remarks>
internal sealed class ScriptCallBuffers(LuaMachine machine, CommandContext context) : IScriptReply, IDisposable
{
    // Slack on the size limit, because RespWriter may reserve slightly more than it writes.
    private const int SpareBytes = 64;

    // The estimate of a reply's Lua values is a little low, so an accepted reply gets this part of it in addition.
    private const int MarginDivisor = 8;

    private readonly RespWriter _request = new();
    private ArgRange[] _ranges = new ArgRange[16]; // where each argument lies in _request
    private AclCategories _categories; // of the command that is being called

    public RespWriter Reply { get; } = new();

    /// <summary>The limit for the request and for the reply of the current call.</summary>
    public long MaxLength { get; private set; }

    public bool IsReplyTooLong => IsTooLong(Reply);

    // What the data counts for a string of the reply besides its text. In RESP2, a score is a string too.
    private int EntryBytesPerString =>
        (_categories & AclCategories.SortedSet) != 0 ? CountedSize.OrderedEntry / (Reply.Version == 2 ? 2 : 1)
        : (_categories & AclCategories.Set) != 0 ? CountedSize.TableEntry
        : 0;

    /// <summary>Whether <see cref="TryAccept"/> has found that the script lacks the memory for the reply.</summary>
    public bool IsReplyTooLarge { get; private set; }

    /// <summary>The memory that the script must get for a reply that <see cref="TryAccept"/> has measured.</summary>
    public long MemoryForReply { get; private set; }

    public void BeginReply(Command command)
    {
        _categories = command.Categories;
        IsReplyTooLarge = false;
        MemoryForReply = 0;
    }

    public bool TryAccept()
    {
        if (IsReplyTooLong)
            return false;
        if ((long)Reply.Length * LuaReplySize.MaxBytesPerByte <= machine.MemoryLimit)
            return true;

        // Many short elements take several times their length as Lua values. Removing them raises the script's limit.
        (long needed, long strings) = LuaReplySize.Measure(Reply.Written);
        long limit = context.Budget.PredictWritingScriptMemory(Reply.Length + (strings * EntryBytesPerString));
        IsReplyTooLarge = needed > Math.Max(limit, machine.MemoryLimit);
        MemoryForReply = IsReplyTooLarge ? 0 : needed + (needed / MarginDivisor);
        return !IsReplyTooLarge;
    }

    public void BeginScript()
    {
        // A script that runs as a read is allowed to fail if this node runs out of memory. A script in a log entry must
        // not fail for that reason, because replicas would diverge.
        bool isRead = !context.Step.IsApplying;
        Reply.CanBeDropped = isRead;
        _request.CanBeDropped = isRead;

        // TryAnnounceBuffer refuses a length above MaxLength. Otherwise it lets this node free memory for the buffer.
        Reply.MayGrowTo ??= length => context.Budget.TryAnnounceBuffer(length - SpareBytes, MaxLength);
        _request.MayGrowTo = Reply.MayGrowTo;
    }

    /// <summary>
    /// Sets the call's length limit, and encodes the values on Lua's stack as a request, as if a client had sent it.
    /// </summary>
    public bool TryBeginCall(LuaThread lua, out CommandArgs args, out string problem)
    {
        MaxLength = Math.Min(machine.MaxResultLength, context.Budget.MeasureBufferLimit());
        if (EncodeRequest(lua) is { } error)
        {
            args = default;
            problem = error;
            return false;
        }

        args = new CommandArgs(_request.Written, _ranges.AsSpan(0, lua.Top));
        problem = "";
        return true;
    }

    /// <summary>Discards the request, so that a long buffer does not outlive its call.</summary>
    public void ClearRequest() => _request.Clear();

    public void Dispose()
    {
        _request.Dispose();
        Reply.Dispose();
    }

    /// <summary>Returns an error message, or null on success.</summary>
    private string? EncodeRequest(LuaThread lua)
    {
        int count = lua.Top;
        _request.Clear();
        _request.ArrayHeader(count);
        if (count == 0)
            return "Please specify at least one argument for this redis lib call";

        if (_ranges.Length < count)
            _ranges = new ArgRange[count * 2];
        for (int i = 0; i < count; i++)
        {
            switch (lua.TypeOf(i + 1))
            {
                case LuaType.String:
                    Append(i, lua.Bytes(i + 1));
                    break;
                case LuaType.Number:
                    AppendNumber(i, lua.Number(i + 1));
                    break;
                default:
                    return "Lua redis lib command arguments must be strings or integers";
            }
        }

        if (!IsTooLong(_request))
            return null;
        _request.Clear();
        context.Request.HasLackedMemory = true;
        return $"the arguments are longer than the {MaxLength} bytes that the script may hold";
    }

    /// <summary>
    /// Whether the data was dropped or exceeds MaxLength. A writer checks the limit only when it has to enlarge its
    /// buffer. Buffer capacities differ between nodes, so on some nodes the oversized data may fit and not be dropped.
    /// Checking the length too gives the same result on every node.
    /// </summary>
    private bool IsTooLong(RespWriter written) => written.IsDropped || written.Length > MaxLength;

    private void Append(int index, ReadOnlySpan<byte> text)
    {
        // An argument costs the script as many instructions as reading two table values, plus one for every 8 bytes.
        int instructions = LuaArguments.ValueCost * 2 + text.Length / 8;
        machine.Spend(instructions);
        _request.BulkString(text);
        _ranges[index] = new ArgRange(_request.Length - text.Length - 2, text.Length); // before the CRLF
    }

    private void AppendNumber(int index, double value)
    {
        Span<byte> text = stackalloc byte[Numbers.MaxDoubleLength];
        Append(index, text[..LuaNumbers.FormatArgument(value, context.Version >= GroupVersion.ScriptNumbers, text)]);
    }
}
