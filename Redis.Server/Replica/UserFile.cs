using System.Security.Cryptography;
using Microsoft.Extensions.Logging;
using Raft.Storage;
using ByteReader = Redis.Server.Engine.Formats.ByteReader;

namespace Redis.Server.Replica;

/// <summary>
/// Keeps a copy of the stored users beside the log. A node that restarts applies no entry until a leader reaches it,
/// and its snapshot may be old. Without the copy it would accept revoked passwords, and refuse those of its peers.
/// Apply thread only.
/// </summary>
/// <remarks>
/// The file has the SHA-256 of its remainder, a format, the ids of the cluster, the node and the members, and the
/// users' fields of a snapshot. It is no replicated state, so a node starts without it too.
/// </remarks>
internal sealed class UserFile(UserDirectory users, Consensus consensus, ILogger logger)
{
    private const byte Format = 1;

    // Each copy has all users, so a large one is written less often.
    private const int BytesPerMillisecond = 1000;
    private const int RetryMilliseconds = 1000;

    private readonly List<Completion<string?>> _waiters = [];
    private (long Revision, object? Lines, object? Members) _saved;

    // The hash in the file; null if there is no file.
    private byte[]? _hash;
    private string? _failure;
    private long _nextWriteAt;
    private volatile bool _isDue;
    private volatile bool _isClosed;
    private volatile BackgroundThread? _writer;

    /// <summary>Whether <see cref="SaveIfDue"/> has work even if no entry is applied. Thread-safe.</summary>
    public bool IsDue => _isDue && !consensus.Group.IsReplayingLog;

    private ReplicatedUsers Replicated => users.Replicated;

    /// <summary>Called at the start of a member, before anything else uses the users.</summary>
    public void Load(ReplicaFiles files)
    {
        string path = files.Directory.PathOf(ReplicaFiles.UsersName);
        if (users.UsesFile || !files.Directory.Disk.Exists(path))
            return;

        _hash = [];
        _isDue = true;
        try
        {
            using IDiskFile file = files.Directory.Disk.Open(path, DiskOpen.Read);
            byte[] content = new byte[file.Length];
            file.Read(content, 0);
            if (Decode(content) is { } remembered)
            {
                _hash = content[..SHA256.HashSizeInBytes];
                users.Remember(remembered);
            }
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException or FormatException)
        {
            logger.LogWarning("{File} is ignored: {Reason}", path, exception.Message);
        }
    }

    public void SaveIfDue()
    {
        Affinity.Require(ThreadRole.Apply);
        (long, object?, object?) state =
            (Replicated.Revision, Replicated.Lines.Generation, Replicated.Announced.Members);
        if ((!_isDue && state == _saved) || users.UsesFile || consensus.Group.IsReplayingLog || _isClosed)
            return;

        users.EndRemembering();
        _isDue = _writer is not null || (Platform.TickCount < _nextWriteAt && _waiters.Count == 0);
        if (_isDue)
            return;

        _saved = state;
        if (_hash is null && Replicated.IsEmpty && !Replicated.Proposals.HasRecords)
            return;

        byte[] body = Encode(), hash = SHA256.HashData(body);
        if (!hash.AsSpan().SequenceEqual(_hash))
            _writer = BackgroundThread.Start("users", () => Write([.. hash, .. body]));
    }

    /// <inheritdoc cref="INodeControl.SaveUsers"/>
    public Task<string?>? Flush()
    {
        Completion<string?> saved = new();
        _waiters.Add(saved);
        SaveIfDue();
        return _writer is null && _waiters.Remove(saved) ? null : saved.Task;
    }

    /// <summary>No write may outlast the lock on the directory. Thread-safe.</summary>
    public void Close(TimeSpan timeout)
    {
        _isClosed = true;
        _writer?.Join(timeout);
    }

    private void Write(byte[] content)
    {
        string? failure = null;
        try
        {
            consensus.Replica.Files!.Directory.Replace(ReplicaFiles.UsersName, content);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            failure = $"{ReplicaFiles.UsersName} still has earlier users: {exception.Message}";
        }

        consensus.ApplyLoop.Post(() => OnWritten(content, failure));
    }

    private void OnWritten(byte[] content, string? failure)
    {
        if (failure is not null && _failure is null)
            logger.LogWarning("{Failure}", failure);

        _writer = null;
        _failure = failure;
        _hash = failure is null ? content[..SHA256.HashSizeInBytes] : [];
        _nextWriteAt =
            Platform.TickCount + (failure is null ? content.Length / BytesPerMillisecond : RetryMilliseconds);
        if (failure is null)
            SaveIfDue();
        else
            _isDue = true;

        if (_writer is not null)
            return;

        _waiters.ForEach(waiter => waiter.SetResult(failure));
        _waiters.Clear();
    }

    private byte[] Encode()
    {
        RdbExtras extras = [];
        Replicated.Save(extras);
        int[] members = Replicated.Announced.Members;
        ByteBuilder bytes = new ByteBuilder().Put(Format).PutWord(AclText.Bytes(consensus.Self.ClusterId))
            .Put(consensus.Self.NodeId).Put(members.Length);
        Array.ForEach(members, member => bytes.Put(member));
        return bytes.PutWords([.. extras.SelectMany(pair => (byte[][])[pair.Key, pair.Value])]).ToArray();
    }

    /// <summary>Null if the file belongs to another node, as after a recovery.</summary>
    private ReplicatedUsers? Decode(byte[] content)
    {
        const int BodyAt = SHA256.HashSizeInBytes;
        if (content.Length <= BodyAt || !content.AsSpan().StartsWith(SHA256.HashData(content.AsSpan(BodyAt))))
            throw new FormatException("it is damaged");

        ByteReader reader = new(content.AsSpan(), BodyAt);
        if (reader.Byte() != Format || AclText.Decode(reader.Word()) != consensus.Self.ClusterId
            || reader.Int() != consensus.Self.NodeId)
        {
            return null;
        }

        int[] members = new int[reader.Int()];
        for (int i = 0; i < members.Length; i++)
            members[i] = reader.Int();

        RdbExtras extras = [.. reader.Words().Chunk(2).Select(pair => KeyValuePair.Create(pair[0], pair[1]))];
        ReplicatedUsers remembered = new(users.Table, static _ => { });
        remembered.Restore(extras);
        remembered.Announced.Members = members;
        return remembered;
    }
}
