using System.Diagnostics;
using Raft.Storage;
using Redis.Server.Tools;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// One backup of all groups of a cluster. Everything that was acknowledged when it began is in it. Followers make the
/// files where there are some, and a change of the leader does not matter.
/// </summary>
/// <param name="access">How to log in.</param>
/// <param name="addresses">Of some nodes of one group.</param>
/// <param name="store">Where it goes.</param>
/// <param name="output">Told of trouble that it goes on after.</param>
/// <param name="stop">Ends it.</param>
internal sealed class BackupRun(NodeAccess access, IReadOnlyList<string> addresses, IBackupStore store,
    Action<string> output, CancellationToken stop)
{
    // A node may end while its file is read.
    private const int Attempts = 3;

    // Until keys that move from group to group stand still.
    private static readonly TimeSpan PatienceWithMoves = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(200);

    // A node that makes its file says something every five seconds.
    private static readonly TimeSpan Silence = TimeSpan.FromSeconds(20);

    /// <summary>Writes it, checks it, and lets the oldest ones go.</summary>
    /// <param name="keep">How many there are to be; 0: all.</param>
    /// <returns>Its name, and what it has.</returns>
    /// <exception cref="IOException">There is none; the message says why.</exception>
    public (string Name, BackupContents Contents) Run(int keep)
    {
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                (string name, BackupContents contents) = Write();
                Tell(contents);
                if (keep > 0)
                    Prune(name, contents, keep);

                return (name, contents);
            }
            catch (BrokenReplyException) when (stop.IsCancellationRequested)
            {
                throw new OperationCanceledException(stop);
            }
            catch (BrokenReplyException exception) when (attempt < Attempts)
            {
                output($"a node ended in the middle of its file ({exception.Message}): beginning again");
            }
            catch (InvalidDataException exception)
            {
                throw new IOException($"what was written is not what was sent: {exception.Message}", exception);
            }
        }
    }

    private (string Name, BackupContents Contents) Write()
    {
        long start = Stopwatch.GetTimestamp();
        int attempts = 0;
        while (true)
        {
            IReadOnlyList<MappedGroup> groups = ClusterMap.Ask(access, addresses);
            DateTimeOffset time = WaitForFreeName(groups[0].Id);
            using SlotHold hold = new(access, groups);
            IReadOnlyList<BackedUpGroup>? shares = hold.TryBegin();
            if (shares is not null)
            {
                using Copies copies = Copies.Of(groups, Take, hold.Prolong);
                using CancellationTokenRegistration stopping = stop.Register(copies.Dispose);
                if (hold.HasHeld())
                {
                    BackupContents contents =
                        new(time, [.. shares.Zip(copies.Files, (share, file) => share with { Size = file.Length })]);
                    string name = BackupName.Of(time, groups[0].Id);
                    store.Put(name, stream => BackupArchive.Write(stream, contents, copies.Files),
                        stream => BackupArchive.Read(stream, take: (_, _) => stop.ThrowIfCancellationRequested()));
                    return (name, contents);
                }
            }

            // However long the files take, they are made a few times.
            if (Stopwatch.GetElapsedTime(start) > PatienceWithMoves && (shares is null || ++attempts == Attempts))
                throw new IOException(hold.Obstacle);

            stop.WaitHandle.WaitOne(Pause);
            stop.ThrowIfCancellationRequested();
        }
    }

    /// <summary>Has a node of the group make a file; a follower, if one can.</summary>
    private (RespClient Client, Stream File) Take(MappedGroup group)
    {
        List<string> reasons = [];
        foreach (string address in (string[])[.. group.Addresses.Skip(1), group.Addresses[0]])
        {
            stop.ThrowIfCancellationRequested();
            RespClient? client = null;
            try
            {
                (string host, int port) = HostPort.Parse(address);
                client = access.Connect(host, port, Silence);
                if (client.Call("REPLCONF", "rdb-only", "1") is { IsError: true } refusal)
                    throw new IOException(refusal.Text);

                return (client, client.CallForFile("SYNC"));
            }
            catch (IOException exception)
            {
                client?.Dispose();
                reasons.Add($"{address}: {exception.Message}");
            }
        }

        throw new IOException($"no node of group {group.Id} makes a file: {string.Join("; ", reasons)}");
    }

    /// <summary>A time whose name is not in use: a backup that fails must not take a good one with it.</summary>
    private DateTimeOffset WaitForFreeName(string groupId)
    {
        IReadOnlyList<string> used;
        try
        {
            used = store.List();
        }
        catch (IOException)
        {
            used = []; // a store need not allow listing, unless old backups are to be deleted
        }

        while (true)
        {
            DateTimeOffset time = DateTimeOffset.UtcNow;
            string name = BackupName.Of(time, groupId);
            if (!used.Contains(name) && !used.Contains(name + BackupName.Unfinished))
                return time;

            stop.WaitHandle.WaitOne(Pause);
            stop.ThrowIfCancellationRequested();
        }
    }

    private void Prune(string written, BackupContents contents, int keep)
    {
        try
        {
            new BackupCatalog(store).Prune(written, contents, keep, output);
        }
        catch (IOException exception)
        {
            throw new IOException($"{written} is written, but old backups are not deleted: {exception.Message}", exception);
        }
    }

    /// <summary>The nodes' metrics tell how old the last backup is.</summary>
    private void Tell(BackupContents contents)
    {
        foreach (MappedGroup group in ClusterMap.Ask(access, addresses)
            .Where(group => contents.Groups.Any(one => one.Id == group.Id)))
        {
            using LeaderLink leader = new(access, group.Addresses);
            if (leader.Call("RAFT.BACKUP", "DONE") is { IsError: true } refusal)
                output($"the backup is complete, but its time is not known to group {group.Id}: {refusal.Text}");
        }
    }

    /// <summary>The files that nodes hold ready, all made at about the same moment.</summary>
    private sealed class Copies : IDisposable
    {
        private readonly List<RespClient> _clients = [];

        public IReadOnlyList<Stream> Files { get; private set; } = [];

        /// <param name="groups">Whose.</param>
        /// <param name="take">Has one of them make its file.</param>
        /// <param name="meanwhile">Called again and again until all have.</param>
        public static Copies Of(IReadOnlyList<MappedGroup> groups,
            Func<MappedGroup, (RespClient Client, Stream File)> take, Action meanwhile)
        {
            Copies copies = new();
            try
            {
                Task<Stream>[] taking = [.. groups.Select(group => Task.Factory.StartNew(() =>
                {
                    (RespClient client, Stream file) = take(group);
                    lock (copies._clients)
                        copies._clients.Add(client);

                    return file;
                }, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default))];
                Task<Stream[]> all = Task.WhenAll(taking);
                while (Task.WaitAny([all], Pause) < 0)
                    meanwhile();

                copies.Files = all.GetAwaiter().GetResult();
                return copies;
            }
            catch
            {
                copies.Dispose();
                throw;
            }
        }

        public void Dispose()
        {
            lock (_clients)
                _clients.ForEach(client => client.Dispose());
        }
    }
}
