using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;
using Redis.Server.Protocol;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Engine.Once;

/// <summary>An engine whose writes have tokens, and whose reads can ask for the state before one.</summary>
internal sealed class JournalEngine : IDisposable
{
    private readonly CommandRunner _runner = new(EngineState.Create());
    private long _index;

    public CommandContext Context => _runner.Context;

    public ChangeJournal Journal => Context.Databases.Journal;

    /// <summary>The time of the next entries and reads.</summary>
    public long Now { get; set; } = 1_800_000_000_000;

    public int Database { get; set; }

    private EntryPosition Last => new(1, _index);

    public string Write(string token, string line) => Write(token, Request.Parse(line));

    public string Write(string token, Request request) =>
        Apply(Encode(new Request([[.. "RAFT.ONCE"u8], Encoding.ASCII.GetBytes(token), .. request.Args])));

    /// <summary>Applies commands without a token.</summary>
    public void Run(params IEnumerable<string> lines)
    {
        foreach (string line in lines)
            Apply(Encode(Request.Parse(line)));
    }

    public string Apply(byte[] payload)
    {
        _runner.Apply(Prepare(payload), new EntryPosition(1, ++_index), Now);
        return ReplyText();
    }

    public string Read(Request request)
    {
        _runner.Read(Prepare(Encode(request)), Last, Now, Now, isByClusterTime: true, client: null);
        return ReplyText();
    }

    public string ReadAsOf(string token, string line) => ReadAsOf(token, Request.Parse(line));

    public string ReadAsOf(string token, Request request)
    {
        new AsOfReader(_runner).Read(Prepare(AsOf(token, request)), Last, new ProxyPosition(1, _index, Now),
            client: null, watches: null, new PastUser("default", RightsSince: 0));
        return ReplyText();
    }

    public static byte[] AsOf(string token, Request request) =>
        new RequestHeaders { AsOf = [(byte)AsOfKind.Token, .. Encoding.ASCII.GetBytes(token)] }.Wrap(Encode(request));

    public static byte[] Encode(Request request)
    {
        using RespWriter frame = new();
        request.WriteTo(frame);
        return frame.Written.ToArray();
    }

    public void Dispose() => Scripts.Of(Context).Dispose();

    private PreparedRequest Prepare(byte[] payload)
    {
        Context.Reply.Clear();
        return _runner.Prepare(new RequestHeaders { Database = Database }.Wrap(payload));
    }

    private string ReplyText() => SimulatedClient.Format(Reply.TryRead(Context.Reply.Written, out _)!);
}
