using Redis.Server.Tools;

namespace Redis.Server.Modules.Backups;

/// <summary>A group that gets data from a backup in place of its own, which it keeps until all has arrived.</summary>
internal sealed class RestoreTarget(NodeAccess access, MappedGroup group) : IDisposable
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(50);

    private readonly LeaderLink _leader = new(access, group.Addresses);
    private readonly RespWriter _request = new();
    private string _number = "";
    private long _offset;

    public MappedGroup Group => group;

    /// <summary>From now on clients may not write.</summary>
    /// <param name="replaces">Whether the group may have keys.</param>
    /// <exception cref="IOException">It may not, and has some; or something else is in the way.</exception>
    public void Begin(bool replaces) =>
        _number = Order(["RAFT.RESTORE", "BEGIN", .. replaces ? (string[])["REPLACE"] : []]);

    /// <exception cref="IOException">The group cannot share slots with others.</exception>
    public void EnsureSharding() => Order(["RAFT.SHARDGROUP", "STATE"]);

    /// <summary>Tells the group who has which slots.</summary>
    public void Assign(IReadOnlyList<string> groups) => Order(["RAFT.SHARDGROUP", "REPLACE", .. groups]);

    /// <summary>Sends the next bytes of the file.</summary>
    public void Send(ReadOnlyMemory<byte> piece)
    {
        _request.Clear();
        _request.ArrayHeader(5);
        _request.BulkString("RAFT.RESTORE");
        _request.BulkString("PIECE");
        _request.BulkString(_number);
        _request.BulkString(_offset.ToString(System.Globalization.CultureInfo.InvariantCulture));
        _request.BulkString(piece.Span);
        _offset += piece.Length;
        if (Checked(_leader.Call(_request.WrittenMemory)) == "1")
            Thread.Sleep(Pause); // keys are made more slowly than pieces come
    }

    /// <summary>Waits until all keys are there.</summary>
    public void Check() => Order(["RAFT.RESTORE", "CHECK", _number]);

    /// <summary>Lets clients have the data. Answers the number of keys.</summary>
    public string End() => Order(["RAFT.RESTORE", "END", _number]);

    /// <summary>The group keeps its own data, if it can be told so.</summary>
    public void GiveUp()
    {
        try
        {
            if (_number.Length > 0)
                Order(["RAFT.RESTORE", "ABORT"]);
        }
        catch (IOException)
        {
            // The next restore takes the place of this one.
        }
    }

    public void Dispose()
    {
        _leader.Dispose();
        _request.Dispose();
    }

    private string Order(IReadOnlyList<string> words) => Checked(_leader.Call(words));

    private string Checked(RespReply reply) => reply.IsError
        ? throw new NodeRefusalException($"group {group.Id[..8]} ({_leader.Address})", reply.Text
            + (reply.Text.Contains("sharding not enabled", StringComparison.Ordinal)
                ? ": set raft.sharding to yes on all nodes" : "")) : reply.Text;
}
