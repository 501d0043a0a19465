using System.Globalization;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text;
using Raft.Storage;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// The connection of a plain replica, from SYNC or PSYNC on: it gets a snapshot, unless it only lacks what is still
/// kept, and then what the cluster does.
/// </summary>
/// <param name="client">Whose connection it was.</param>
/// <param name="replicas">The others, and what they are fed with.</param>
/// <param name="history">The replication id that it knows; null: it asked by SYNC, and is told none.</param>
/// <param name="offset">How far it has that.</param>
internal sealed class ReplicaFeeding(ClientConnection client, Replicas replicas, string? history, long offset)
{
    private const int PieceSize = 256 * 1024;

    private static readonly TimeSpan SignInterval = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan TimeToRead = TimeSpan.FromSeconds(10);
    private static readonly byte[] SignOfLife = [(byte)'\n'];

    private readonly ReplicaDescription _description = client.Session.Replica;

    public ClientConnection Client => client;

    public ReplicaDescription Description => _description;

    /// <summary>Where it is.</summary>
    public string Host => _description.Host.Length > 0 ? _description.Host
        : HostPort.TryParse(client.Session.Address, out string host, out _) ? host
        : client.Session.Address;

    /// <summary>When it last said anything (<see cref="Environment.TickCount64"/>).</summary>
    public long LastHeard { get; private set; } = Environment.TickCount64;

    /// <summary>Whether it wants no more than a file (SYNC behind REPLCONF rdb-only).</summary>
    public bool WantsOnlyFile => _description.IsOnlyFile && history is null;

    /// <summary>Feeds the replica until either side ends the connection.</summary>
    public async Task RunAsync(Transport transport)
    {
        await client.Output.EmptiedAsync().ConfigureAwait(false);
        using CancellationTokenSource gone = new();
        Task listening = ListenAsync(transport, gone);
        replicas.Add(this);
        try
        {
            if (WantsOnlyFile)
                await SendOnlyFileAsync(transport, gone.Token).ConfigureAwait(false);
            else
                await FeedAsync(transport, gone.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            // The replica has ended the connection.
        }
        finally
        {
            replicas.Remove(this);
            transport.Shutdown();
            await listening.ConfigureAwait(false);
        }
    }

    private static ValueTask SendAsync(Transport transport, string line) =>
        transport.SendAsync(Encoding.ASCII.GetBytes(line));

    private async Task FeedAsync(Transport transport, CancellationToken gone)
    {
        if (await replicas.BeginAsync(gone).ConfigureAwait(false) is { } refusal)
        {
            await SendAsync(transport, $"-{refusal}\r\n").ConfigureAwait(false);
            return;
        }

        Backlog backlog = replicas.Backlog;
        string? present = history is null ? null : ReplicaHistory.Resolve(history, offset, backlog.History);
        if (present is not null)
            await replicas.ReachAsync(present, offset, gone).ConfigureAwait(false);

        BacklogReader? known = present is null ? null : backlog.Open(present, offset);
        using (BacklogReader reader = known ?? backlog.Open(backlog.History, backlog.End)
            ?? throw new IOException("the feed has ended"))
        {
            if (known is null)
            {
                await CopyAsync(transport, reader, gone).ConfigureAwait(false);
            }
            else
            {
                replicas.Resumed(this, offset);
                await SendAsync(transport, _description.TakesNewHistory ? $"+CONTINUE {present}\r\n" : "+CONTINUE\r\n")
                    .ConfigureAwait(false);
            }

            _description.State = ReplicaState.Online;
            byte[] buffer = new byte[PieceSize];
            while (backlog.TryRead(reader, buffer, out int count))
            {
                if (count > 0)
                    await transport.SendAsync(buffer.AsMemory(0, count)).ConfigureAwait(false);
                else
                    await backlog.MoreAsync(reader).WaitAsync(gone).ConfigureAwait(false);
            }
        }
    }

    /// <summary>All that was acknowledged when the file was asked for is in it.</summary>
    private async Task SendOnlyFileAsync(Transport transport, CancellationToken gone)
    {
        if (!await WaitAsync(replicas.CatchUpAsync(gone), transport, gone).ConfigureAwait(false))
        {
            await SendAsync(transport, $"-{Replicas.NoLeader}\r\n").ConfigureAwait(false);
            return;
        }

        using Stream snapshot = await TakeAsync(transport, gone).ConfigureAwait(false);
        _description.State = ReplicaState.Copying;
        if (_description.Content != CopyContent.Everything)
        {
            RdbReader start = new(snapshot, new DataOptions());
            start.ReadStart();
            await SendFileAsync(transport, WithoutKeys(start.Extras), gone).ConfigureAwait(false);
        }
        else if (_description.TakesMark && replicas.FilesHaveFieldTimes && await WaitAsync(
            Task.Run(() => FieldTimes.AreIn(snapshot), gone), transport, gone).ConfigureAwait(false))
        {
            await SendWithFieldTimesAsync(transport, snapshot, gone).ConfigureAwait(false);
        }
        else
        {
            await SendFileAsync(transport, snapshot, gone).ConfigureAwait(false);
        }

        await Task.Delay(TimeToRead, gone).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>A snapshot that is taken now.</summary>
    private async Task<Stream> TakeAsync(Transport transport, CancellationToken gone)
    {
        Task<string?> taking = replicas.Snapshots.TakeAsync(keepsTail: true, waits: true);
        if (await WaitAsync(taking, transport, gone).ConfigureAwait(false) is { } failure)
        {
            await SendAsync(transport, $"-ERR there is no snapshot to copy: {failure}\r\n").ConfigureAwait(false);
            throw new IOException(failure);
        }

        return replicas.Snapshots.OpenLatest();
    }

    /// <summary>Sends a snapshot; what has happened since it was taken is kept for the reader.</summary>
    private async Task CopyAsync(Transport transport, BacklogReader reader, CancellationToken gone)
    {
        using Stream snapshot = await TakeAsync(transport, gone).ConfigureAwait(false);
        RdbReader start = new(snapshot, new DataOptions());
        start.ReadStart();
        if (ReplicaFeed.Find(start.Extras) is not { } place || place.History != reader.History
            || place.Offset < reader.Offset)
        {
            throw new IOException("the data was replaced meanwhile"); // the replica will try again
        }

        replicas.Copies(this, place.Offset);
        reader.Offset = place.Offset;
        _description.State = ReplicaState.Copying;
        bool hasKeys = _description.Content == CopyContent.Everything;
        bool tellsMore = hasKeys && !_description.IsOnlyFile
            && replicas.GroupVersion >= GroupVersion.FieldTimesOfReplicas
            && await WaitAsync(Task.Run(() => CopySupplement.IsNeeded(snapshot), gone), transport, gone)
                .ConfigureAwait(false);
        if (history is not null)
        {
            // What is told behind the copy ends where the feed goes on.
            long more = tellsMore
                ? await WaitAsync(Task.Run(() => CopySupplement.Send(snapshot, static _ => { }, gone), gone), transport,
                    gone).ConfigureAwait(false)
                : 0;
            string known = more > 0 ? ReplicaHistory.Of(place.History, place.Offset) : place.History;
            await SendAsync(transport,
                string.Create(CultureInfo.InvariantCulture, $"+FULLRESYNC {known} {place.Offset - more}\r\n"))
                .ConfigureAwait(false);
        }

        using Stream file = hasKeys ? snapshot : WithoutKeys(start.Extras);
        await SendFileAsync(transport, file, gone).ConfigureAwait(false);
        if (tellsMore)
            await Task.Run(() => CopySupplement.Send(snapshot, SendNow(transport), gone), gone).ConfigureAwait(false);
    }

    private static async Task SendFileAsync(Transport transport, Stream file, CancellationToken gone)
    {
        await SendAsync(transport, string.Create(CultureInfo.InvariantCulture, $"${file.Length}\r\n"))
            .ConfigureAwait(false);
        file.Position = 0;
        byte[] buffer = new byte[PieceSize];
        while (await file.ReadAsync(buffer, gone).ConfigureAwait(false) is > 0 and int count)
            await transport.SendAsync(buffer.AsMemory(0, count)).ConfigureAwait(false);
    }

    /// <summary>Its length is known only at its end, which a mark announces.</summary>
    private static async Task SendWithFieldTimesAsync(Transport transport, Stream snapshot, CancellationToken gone)
    {
        string mark = Convert.ToHexStringLower(RandomNumberGenerator.GetBytes(20));
        await SendAsync(transport, $"$EOF:{mark}\r\n").ConfigureAwait(false);
        await Task.Run(() => CopyWithFieldTimes.Send(snapshot, SendNow(transport), gone), gone).ConfigureAwait(false);
        await SendAsync(transport, mark).ConfigureAwait(false);
    }

    /// <summary>For work that has a thread of its own.</summary>
    private static Action<ReadOnlyMemory<byte>> SendNow(Transport transport) =>
        bytes => transport.SendAsync(bytes).AsTask().GetAwaiter().GetResult();

    /// <summary>Waits for what takes long, and meanwhile shows the replica that this node lives.</summary>
    private static async Task<T> WaitAsync<T>(Task<T> work, Transport transport, CancellationToken gone)
    {
        while (await Task.WhenAny(work, Task.Delay(SignInterval, gone)).ConfigureAwait(false) != work)
        {
            gone.ThrowIfCancellationRequested();
            await transport.SendAsync(SignOfLife).ConfigureAwait(false);
        }

        return await work.ConfigureAwait(false);
    }

    private MemoryStream WithoutKeys(RdbExtras all)
    {
        RdbExtras kept = [];
        if (_description.Content == CopyContent.Functions)
            kept.Functions.AddRange(all.Functions);
        using RdbOutput output = new(compress: true);
        RdbFile.WriteHeader(output, kept, DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(), usedMemory: 0);
        output.Byte((byte)RdbOpcode.Eof);
        output.Checksum();
        return new MemoryStream(output.Written.ToArray());
    }

    /// <summary>Hears how far the replica is, and when it goes.</summary>
    private async Task ListenAsync(Transport transport, CancellationTokenSource gone)
    {
        try
        {
            ReplicationInput input = new(transport);
            RequestParser parser = new();
            while (true)
            {
                while (parser.Parse(input.Unread.Span, out int length) == ParseStatus.Complete)
                {
                    Hear(parser.Args(parser.Frame(input.Unread.Span, length)));
                    input.Take(length);
                }

                await input.ReceiveAsync().ConfigureAwait(false);
                LastHeard = input.LastHeard;
            }
        }
        catch (Exception exception) when (exception is IOException or SocketException or ObjectDisposedException)
        {
            await gone.CancelAsync().ConfigureAwait(false);
        }
    }

    private void Hear(CommandArgs args)
    {
        if (args.Count >= 3 && args.Is(0, "replconf"u8) && args.Is(1, "ack"u8)
            && Numbers.TryParseInteger(args[2], out long applied))
        {
            if (args.Count >= 5 && args.Is(3, "fack"u8) && Numbers.TryParseInteger(args[4], out long synced))
                _description.SyncedOffset = synced;

            _description.Offset = applied;
            _description.Acknowledges = true;
        }
    }
}
