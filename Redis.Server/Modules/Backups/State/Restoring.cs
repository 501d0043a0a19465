namespace Redis.Server.Modules.Backups;

/// <summary>How far a restore has come.</summary>
/// <param name="Received">Bytes of the backup so far.</param>
/// <param name="ActiveAt">Cluster time of its last entry.</param>
internal sealed record RestoreProgress(long Received, long ActiveAt)
{
    public double IdleSeconds(long now) => Math.Max(0, now - ActiveAt) / 1000.0;

    /// <summary>What an operator has to know while it is unfinished.</summary>
    public string Warning(long now) => FormattableString.Invariant(
        $"a restore is unfinished, and writes are refused. {Received} bytes have arrived, the last {IdleSeconds(now):0} s ago")
        + ". If it was interrupted, run restore again, or keep the present data with RAFT.RESTORE ABORT";
}

/// <summary>
/// A backup whose data take the place of the cluster's: its RDB file comes in pieces by entries of the log, and the
/// cluster's own data stay until it is whole. Application's turn only, unless a member says otherwise.
/// </summary>
internal sealed class Restoring(CommandContext context)
{
    private const string NotOn = "ERR this restore is not under way: it was given up, or another one has begun";

    private IncomingCopy? _copy;
    private long _number;
    private volatile RestoreProgress _progress = new(0, 0);
    private long _ended;

    /// <summary>Whether one is under way, so that clients may not write. Any thread.</summary>
    public bool IsOn => Volatile.Read(ref _copy) is { } copy && copy == context.Replacement.Copy;

    /// <summary>Null when none is under way. Any thread.</summary>
    public RestoreProgress? Progress => IsOn ? _progress : null;

    /// <summary>Raised when one has begun.</summary>
    public event Action? Begun;

    /// <summary>Raised when one has ended, with whether the backup has replaced the data.</summary>
    public event Action<bool>? Ended;

    /// <summary>Begins one in the place of an unfinished one. Answers its number, or 0 with an error.</summary>
    /// <param name="replaces">Whether the cluster may have keys, which are lost.</param>
    /// <param name="error">Why it cannot begin.</param>
    public long Begin(bool replaces, out string error)
    {
        error = context.IsCopy ? "ERR the cluster follows a Redis: end that with REPLICAOF NO ONE"
            : !replaces && context.Databases.Count > 0 ? $"ERR the cluster has {context.Databases.Count} keys"
            : "";
        if (error.Length > 0)
            return 0;

        context.Waiting.UnblockAll();
        (_number, _progress) = (context.Entry.Index, new RestoreProgress(0, context.Now));
        Volatile.Write(ref _copy, context.Replacement.BeginCopy());
        Begun?.Invoke();
        return _number;
    }

    /// <summary>Takes the next bytes of the file; they may come twice. Answers an error, or null.</summary>
    public string? Add(long number, long offset, ReadOnlySpan<byte> piece)
    {
        if (Find(number) is not { } copy)
            return NotOn;

        if (offset > _progress.Received)
            return $"ERR the next piece begins at {_progress.Received}";

        if (offset == _progress.Received)
        {
            copy.Add(piece);
            _progress = new RestoreProgress(offset + piece.Length, context.Now);
        }

        return copy.Refusal is { } refusal ? $"ERR {refusal}" : null;
    }

    /// <summary>Whether more pieces than these would have to wait. It need not be the same on every node.</summary>
    public bool IsFull => Volatile.Read(ref _copy) is { IsFull: true };

    /// <summary>Waits until all keys are made. Answers an error, or null: then nothing is in the way.</summary>
    public string? Complete(long number) => Find(number) is not { } copy ? NotOn
        : copy.Complete() is { } refusal ? $"ERR {refusal}" : null;

    /// <summary>
    /// The data are the cluster's from here on, and so are the users, functions and scripts. Answers an error, or null.
    /// </summary>
    public string? End(long number)
    {
        if (Find(number) is not { } copy)
            return number == _ended && !IsOn ? null : NotOn; // the order may come twice

        string? refusal = context.Replacement.Adopt(copy);
        if (refusal is null)
        {
            foreach (ISnapshotPart part in context.SnapshotParts)
                part.RestoreBackup(copy.Extras);

            context.Common?.OnBackupRestored();
            _ended = number;
        }

        Close(isRestored: refusal is null);
        return refusal is null ? null : $"ERR {refusal}";
    }

    /// <summary>The cluster keeps its own data.</summary>
    public void GiveUp() => Close(isRestored: false);

    private void Close(bool isRestored)
    {
        if (IsOn)
        {
            context.Replacement.DropCopy();
            Ended?.Invoke(isRestored);
        }

        Volatile.Write(ref _copy, null);
    }

    private IncomingCopy? Find(long number) => IsOn && number == _number ? _copy : null;
}
