// A durable key-value service on Raft.Core alone. Start it three times, with the ids 1, 2 and 3 as its argument.
// Node N listens on port 7000 + N, unless its IP address and port follow the id. It trusts whoever connects.
using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using System.Threading.Channels;
using Microsoft.Win32.SafeHandles;
using Raft.Core;

int id = args.Length > 0 ? int.Parse(args[0], provider: null) : 1;
string self = args.ElementAtOrDefault(1) ?? DefaultAddress(id);
using TcpListener listener = new(IPEndPoint.Parse(self));
listener.Start();
string path = Path.Combine(Directory.CreateDirectory($"node-{id}").FullName, "raft");
Host host = new(path, sender: $"{id} {self}");
host.CreateFileIfMissing();
using BlockingCollection<Action> inbox = new(boundedCapacity: 1000); // only the main thread may call the server
Stopwatch clock = Stopwatch.StartNew();
SimpleRaftServer raft = new(id, host, File.Exists(path) ? File.ReadAllBytes(path) : [], Random.Shared);
Dictionary<int, (string Address, Stream? Input)> senders = []; // a joiner answers a leader that it does not know yet
host.AddressOf = node => senders.GetValueOrDefault(node).Address ?? raft.AddressOf(node) ?? DefaultAddress(node);

bool isStopped = false;
using PosixSignalRegistration onTerminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, Stop);
using PosixSignalRegistration onInterrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, Stop);
Console.WriteLine("Type 'set KEY VALUE' or 'get KEY'. A new cluster needs 'bootstrap', 'add 2' and 'add 3' at node 1.");
_ = Task.Run(() => ServeAsync(Console.OpenStandardInput(), Console.OpenStandardOutput()));
_ = Task.Run(async () =>
{
    while (!isStopped)
    {
        Task<TcpClient> client = listener.AcceptTcpClientAsync();
        if (await Task.WhenAny(client) is { IsCompletedSuccessfully: true })
            _ = Task.Run(() => ServeAsync(client.Result.GetStream(), client.Result.GetStream()));
        else
            await Task.Delay(100); // for example, until a file descriptor is free
    }
});

while (!isStopped)
{
    for (int count = 0; count < 1000 && inbox.TryTake(out Action? input, count == 0 ? 10 : 0); count++)
        input();               // calls raft.Receive, raft.Propose or raft.Read
    raft.Step(clock.Elapsed);  // persists the batch, and then sends, applies and reports
}

static string DefaultAddress(int node) => $"127.0.0.1:{7000 + node}";

void Stop(PosixSignalContext signal)
{
    signal.Cancel = true;
    inbox.Add(() => raft.HandOver(_ => isStopped = true));
}

// The console, clients and other nodes all send lines of text. The unfinished line of a dead client is dropped.
async Task ServeAsync(Stream input, Stream output)
{
    int peer = 0;
    try
    {
        List<byte> unread = [];
        for (byte[] buffer = new byte[65536]; await ReadAsync(buffer) is > 0 and int count;)
        {
            unread.AddRange(buffer.AsSpan(0, count));
            for (int end; (end = unread.IndexOf((byte)'\n')) >= 0; unread.RemoveRange(0, end + 1))
                await ServeLineAsync(Encoding.UTF8.GetString([.. unread[..end]]).TrimEnd('\r'));
            if (peer > 0)
                await output.WriteAsync("\n"u8.ToArray()); // shows the other node that its connection works
        }
    }
    finally
    {
        await input.DisposeAsync();
        inbox.Add(() =>
        {
            // The end of a connection that the other node has already replaced says nothing about that node.
            if (senders.GetValueOrDefault(peer).Input == input && senders.Remove(peer))
                raft.PeerDisconnected(peer);
        });
    }

    Task<int> ReadAsync(byte[] buffer)
    {
        Task<int> read = input.ReadAsync(buffer).AsTask();
        return peer > 0 ? read.WaitAsync(2 * Host.LinkTimeout) : read; // by then, that node has given it up
    }

    async Task ServeLineAsync(string line)
    {
        if (line.Split(' ') is ["raft", string from, string address, string base64])
        {
            peer = int.Parse(from, provider: null);
            byte[] message = Convert.FromBase64String(base64);
            inbox.Add(() => { senders[peer] = (address, input); raft.Receive(message); });
            return;
        }

        TaskCompletionSource<string> reply = new(TaskCreationOptions.RunContinuationsAsynchronously);
        inbox.Add(() => Handle(line, reply.SetResult));
        await output.WriteAsync(Encoding.UTF8.GetBytes($"{await reply.Task}\n"));
    }
}

void Handle(string line, Action<string> reply)
{
    string[] words = line.Split(' ', 3);
    int node = int.TryParse(words.ElementAtOrDefault(1), out int number) ? number : 0;
    if (words is ["set", _, _])
        raft.Propose(Encoding.UTF8.GetBytes(line), Report);
    else if (words is ["get", string key])
        raft.Read(outcome => reply(outcome == RequestOutcome.Succeeded ? $"={host.Find(key)}" : $"{outcome}"));
    else if (words is ["bootstrap"])
        raft.Bootstrap(self, Report);
    else if (words is ["add", _, ..])
        raft.AddMember(node, words.ElementAtOrDefault(2) ?? DefaultAddress(node), Report);
    else if (words is ["move", _, string address])
        raft.MoveMember(node, address, Report);
    else if (words is ["dial", _, string hint]) // without a leader, 'move' cannot change an address
        Dial(hint);
    else if (words is ["remove", _])
        raft.RemoveMember(node, Report);
    else if (words is ["recover"])
        raft.RecoverAlone(Report, minTerm: DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() * 1000);
    else
        reply(Describe(raft.Status()));

    string Describe(RaftStatus status) =>
        $"leader={raft.Leader} leading-term={raft.LeadingTerm} last-entry={status.LastEntry} "
        + string.Join(' ', status.Warnings);

    void Dial(string address)
    {
        senders[node] = (address, Input: null);
        reply($"{RequestOutcome.Succeeded}");
    }

    void Report(RequestOutcome outcome)
    {
        if (outcome is RequestOutcome.Rejected or RequestOutcome.Unknown)
            Console.Error.WriteLine(raft.OutcomeReason);
        reply($"{outcome}");
    }
}

internal sealed class Host(string path, string sender) : ISimpleRaftHost, ISimpleRaftSnapshotHost
{
    public static readonly TimeSpan LinkTimeout = TimeSpan.FromSeconds(3);

    private readonly Dictionary<string, (Channel<string> Lines, Task Sending)> _links = [];
    private Dictionary<string, string> _values = [];

    public Func<int, string> AddressOf { get; set; } = null!;

    public void Send(int to, ReadOnlySpan<byte> message) =>
        LinkTo(AddressOf(to)).TryWrite($"raft {sender} {Convert.ToBase64String(message)}\n");   // may be lost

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

    // Called at every start, because the last run may have ended before it had synced the file's name.
    public void CreateFileIfMissing()
    {
        WriteAndSync(path, FileMode.Append, []);
        SyncDirectoryOf(path);
        SyncDirectoryOf(Path.GetDirectoryName(path)!);
    }

    private void ReplaceFile(ReadOnlySpan<byte> bytes)
    {
        WriteAndSync($"{path}.new", FileMode.Create, bytes);
        File.Move($"{path}.new", path, overwrite: true);
        SyncDirectoryOf(path); // or a power cut could bring the old file back, without the later appends
    }

    // .NET cannot open a directory. Windows has no such sync, and NTFS logs the name before the file's next flush.
    private static void SyncDirectoryOf(string name)
    {
        if (OperatingSystem.IsWindows())
            return;

        int descriptor = Open(Encoding.UTF8.GetBytes($"{Path.GetDirectoryName(name)}\0"), flags: 0);
        using SafeFileHandle directory = new(descriptor, ownsHandle: descriptor >= 0);
        if (descriptor < 0 || Fsync(descriptor) != 0)
            throw new IOException($"Cannot sync the directory of {name}: {Marshal.GetLastPInvokeErrorMessage()}");
    }

    [DllImport("libc", EntryPoint = "open", SetLastError = true)]
    private static extern int Open(byte[] name, int flags);

    [DllImport("libc", EntryPoint = "fsync", SetLastError = true)]
    private static extern int Fsync(int descriptor);

    private static void WriteAndSync(string name, FileMode mode, ReadOnlySpan<byte> bytes)
    {
        // WriteThrough makes a failing disk throw. On Unix, Flush ignores some errors of fsync.
        using FileStream file = new(name, mode, FileAccess.Write, FileShare.Read, 0, FileOptions.WriteThrough);
        file.Write(bytes);
        file.Flush(flushToDisk: true);
    }

    // A connection that fails loses its queue, and the next message opens a new one.
    private ChannelWriter<string> LinkTo(string address)
    {
        if (_links.TryGetValue(address, out var link) && !link.Sending.IsCompleted)
            return link.Lines;

        Channel<string> lines = Channel.CreateBounded<string>(100);
        _links[address] = (lines, Task.Run(async () =>
        {
            using Socket socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
            await socket.ConnectAsync(IPEndPoint.Parse(address)).WaitAsync(TimeSpan.FromSeconds(2));
            await Task.WhenAny(WriteAsync(socket, lines), WatchAsync(socket));
            lines.Writer.Complete();
            socket.Close(timeout: 0); // drops the unsent bytes, which would otherwise arrive late
        }));
        return lines;
    }

    private static async Task WriteAsync(Socket socket, ChannelReader<string> lines)
    {
        await foreach (string line in lines.ReadAllAsync())
            await socket.SendAsync(Encoding.UTF8.GetBytes(line));
    }

    // Ends when the other node closes the connection or confirms nothing. TCP alone notices a restarted node only by
    // losing a message, and after an outage of the network it can wait for minutes before it sends again.
    private static async Task WatchAsync(Socket socket)
    {
        byte[] confirmations = new byte[1024];
        while (await socket.ReceiveAsync(confirmations).WaitAsync(LinkTimeout) > 0)
            continue;
    }
}
