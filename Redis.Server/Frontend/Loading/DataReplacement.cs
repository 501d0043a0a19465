using Raft.Core;

namespace Redis.Server.Frontend.Loading;

/// <summary>
/// Replaces the whole dataset with an RDB file that arrives in log entries: a full sync from an upstream Redis, or a
/// backup. The file is loaded into separate databases, and a single entry swaps them in, so readers never see a partial
/// dataset. Clients cannot write during the load, or while the cluster replicates from an upstream server, because
/// their writes would be lost. Apply thread only, unless marked thread-safe.
/// </summary>
internal sealed class DataReplacement(CommandContext context) : ISnapshotPart, IWriteGuard
{
    /// <summary>Raised while the entry that swaps the data is applied.</summary>
    public event Action? Replaced;

    /// <summary>
    /// The file that is arriving, or null. Its chunks exist only in the log, so no snapshot is taken meanwhile.
    /// Thread-safe.
    /// </summary>
    public IncomingCopy? Copy { get => Volatile.Read(ref field); private set => Volatile.Write(ref field, value); }

    /// <summary>Whether clients' writes are refused. Thread-safe.</summary>
    public bool IsReadOnly => context.State.IsReplica || Copy is not null;

    /// <summary>
    /// Set while commands from the upstream server run. They may write despite <see cref="IsReadOnly"/>.
    /// </summary>
    public bool IsApplyingUpstream { get; set; }

    /// <inheritdoc cref="RdbReader.Repaired"/>
    public Action<string>? Repaired { get; set; }

    public static DataReplacement Of(CommandContext context) => context.State.Parts.Get(static owner =>
    {
        DataReplacement replacement = new(owner);
        owner.State.WriteGuard = replacement;
        return replacement;
    });

    public bool Forbids(Command command) => IsReadOnly && command.ChangesKeys && !IsApplyingUpstream;

    /// <summary>Starts receiving a file, and discards an unfinished one.</summary>
    public IncomingCopy BeginCopy()
    {
        DropCopy();
        return Copy = new IncomingCopy(context.Options, context.Now, context.Version, Repaired);
    }

    public void DropCopy()
    {
        Copy?.Dispose();
        Copy = null;
    }

    /// <summary>
    /// Swaps in a complete file. Returns null on success, otherwise the reason why the current data was kept.
    /// </summary>
    public string? Adopt(IncomingCopy copy)
    {
        if (copy.Complete() is { } refusal)
            return refusal;

        if (!Scripts.Of(context).Libraries.TryRestore(copy.Extras.Functions, flushes: true, replaces: false,
            out string error))
        {
            return $"a function library cannot be loaded: {error}";
        }

        if (copy != Copy || !copy.HasEnded || copy.Refusal is not null || copy.IsTooLarge)
            throw new RaftInvariantException("Only the current copy, loaded whole, may replace the data.");

        copy.Databases.Now = context.Now;
        context.Databases.Flush();
        context.Databases.ReplaceWith(copy.Databases);
        context.Databases.Writes += 1 + context.Databases.Count;
        StateAlignment.ConvertValues(context, former: copy.Version);
        context.State.Changes.Reset("copy"u8);
        Replaced?.Invoke();
        return null;
    }

    /// <summary>There is nothing to save, because no snapshot is taken while a file is arriving.</summary>
    void ISnapshotPart.Save(RdbExtras extras)
    {
    }

    void ISnapshotPart.Restore(RdbExtras extras) => DropCopy();
}
