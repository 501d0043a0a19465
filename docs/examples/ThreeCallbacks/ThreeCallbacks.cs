// A durable key-value service on Raft.Core alone. Start it three times, with the ids 1, 2 and 3 as its argument.
// Node N listens on port 7000 + N, unless the addresses of all nodes follow the id. It trusts whoever connects.
using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.Json;
using System.Threading.Channels;
using Raft.Core;

int id = args.Length > 0 ? int.Parse(args[0], provider: null) : 1;
using TcpListener listener = new(AddressOf(id));
listener.Start();
string path = Path.Combine(Directory.CreateDirectory($"node-{id}").FullName, "raft");
Host host = new(path, AddressOf);
using BlockingCollection<Action> inbox = new(boundedCapacity: 1000); // only the main thread may call the server
Stopwatch clock = Stopwatch.StartNew();
SimpleRaftServer raft = new(id, host, File.Exists(path) ? File.ReadAllBytes(path) : [], Random.Shared);

Console.WriteLine("Type 'set KEY VALUE' or 'get KEY'. A new cluster needs 'bootstrap', 'add 2' and 'add 3' at node 1.");
_ = Task.Run(() => ServeAsync(Console.OpenStandardInput(), Console.OpenStandardOutput()));
_ = Task.Run(async () =>
{
    while ((await listener.AcceptTcpClientAsync()).GetStream() is var stream)
        _ = Task.Run(() => ServeAsync(stream, stream));
});

while (true)
{
    for (int count = 0; count < 1000 && inbox.TryTake(out Action? input, count == 0 ? 10 : 0); count++)
        input();               // calls raft.Receive, raft.Propose or raft.Read
    raft.Step(clock.Elapsed);  // persists the batch, and then sends, applies and reports
}

IPEndPoint AddressOf(int node) => IPEndPoint.Parse(args.ElementAtOrDefault(node) ?? $"127.0.0.1:{7000 + node}");

// The console, clients and other nodes all send lines of text.
async Task ServeAsync(Stream input, Stream output)
{
    using StreamReader reader = new(input);
    while (await reader.ReadLineAsync() is { } line)
    {
        if (line.Split(' ') is ["raft", string base64])
        {
            byte[] message = Convert.FromBase64String(base64);
            inbox.Add(() => raft.Receive(message));
            continue;
        }

        TaskCompletionSource<string> reply = new(TaskCreationOptions.RunContinuationsAsynchronously);
        inbox.Add(() => Handle(line, reply.SetResult));
        await output.WriteAsync(Encoding.UTF8.GetBytes($"{await reply.Task}\n"));
    }
}

void Handle(string line, Action<string> reply)
{
    string[] words = line.Split(' ', 3);
    if (words is ["set", _, _])
        raft.Propose(Encoding.UTF8.GetBytes(line), Report);
    else if (words is ["get", string key])
        raft.Read(outcome => reply(outcome == RequestOutcome.Succeeded ? $"={host.Find(key)}" : $"{outcome}"));
    else if (words is ["bootstrap"])
        raft.Bootstrap(Report);
    else if (words is ["add", _] && int.TryParse(words[1], out int added))
        raft.AddMember(added, Report);
    else if (words is ["remove", _] && int.TryParse(words[1], out int removed))
        raft.RemoveMember(removed, Report);
    else
        reply($"The leader is {raft.Leader}. {string.Join(' ', raft.Status().Warnings)}");

    void Report(RequestOutcome outcome) => reply($"{outcome}");
}

internal sealed class Host(string path, Func<int, IPEndPoint> addressOf) : ISimpleRaftHost, ISimpleRaftSnapshotHost
{
    private readonly Dictionary<int, (Channel<string> Lines, Task Sending)> _links = [];
    private Dictionary<string, string> _values = [];

    public void Send(int to, ReadOnlySpan<byte> message) =>
        LinkTo(to).TryWrite($"raft {Convert.ToBase64String(message)}\n");   // may be lost

    public void Persist(ReadOnlySpan<byte> bytes, bool replace)
    {
        if (replace)
            ReplaceFile(bytes);   // atomically, after a snapshot
        else
            WriteAndSync(path, FileMode.Append, bytes);
    }

    public void Apply(long index, ReadOnlySpan<byte> command)   // committed, and in the same order on every node
    {
        if (Encoding.UTF8.GetString(command).Split(' ', 3) is ["set", string key, string value])
            _values[key] = value;
    }

    public byte[] SaveState() => JsonSerializer.SerializeToUtf8Bytes(_values);
    public void LoadState(ReadOnlySpan<byte> state) =>
        _values = JsonSerializer.Deserialize<Dictionary<string, string>>(state)!;

    public string? Find(string key) => _values.GetValueOrDefault(key);

    private void ReplaceFile(ReadOnlySpan<byte> bytes)
    {
        WriteAndSync($"{path}.new", FileMode.Create, bytes);
        File.Move($"{path}.new", path, overwrite: true);
        WriteAndSync(path, FileMode.Append, []); // stands in for a sync of the directory, which .NET does not offer
    }

    private static void WriteAndSync(string name, FileMode mode, ReadOnlySpan<byte> bytes)
    {
        // WriteThrough makes a failing disk throw. On Unix, Flush ignores a failed fsync.
        using FileStream file = new(name, mode, FileAccess.Write, FileShare.Read, 0, FileOptions.WriteThrough);
        file.Write(bytes);
        file.Flush(flushToDisk: true);
    }

    // A connection that fails loses its queue, and the next message opens a new one.
    private ChannelWriter<string> LinkTo(int node)
    {
        if (_links.TryGetValue(node, out var link) && !link.Sending.IsCompleted)
            return link.Lines;

        Channel<string> lines = Channel.CreateBounded<string>(100);
        _links[node] = (lines, Task.Run(async () =>
        {
            using TcpClient client = new() { NoDelay = true };
            await client.ConnectAsync(addressOf(node)).WaitAsync(TimeSpan.FromSeconds(2));
            await foreach (string line in lines.Reader.ReadAllAsync())
                await client.GetStream().WriteAsync(Encoding.UTF8.GetBytes(line));
        }));
        return lines;
    }
}
