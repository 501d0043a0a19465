namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Knows whether the cluster's data is exactly what the source had at the cluster's offset. Only then may the source
/// and its replicas keep their data when the cluster is promoted. Part of the replicated state. Apply thread only.
/// </summary>
/// <remarks>
/// Clients cannot write under REPLICAOF, but the cluster itself can, for example to its stream of changes. So the keys
/// are observed from the end of a full sync until the first change that the source has not made.
/// </remarks>
internal sealed class ExactCopy(CommandContext context) : IKeyspaceObserver, ISnapshotPart
{
    private const string Field = "raft-source-exact";

    public bool IsExact
    {
        get;
        set
        {
            if (value && !field)
                context.Databases.AddObserver(this);
            else if (field && !value)
                context.Databases.RemoveObserver(this);

            field = value;
        }
    }

    public static ExactCopy Of(CommandContext context) => context.State.Parts.Get(static owner => new ExactCopy(owner));

    public void OnModified(ReadOnlySpan<byte> key)
    {
        // A command that bypasses the log runs on one node only, and must not change replicated state.
        if (context.Step.IsApplying && !DataReplacement.Of(context).IsApplyingUpstream)
            IsExact = false;
    }

    /// <summary>Under REPLICAOF, only the source or a snapshot can flush.</summary>
    public void OnFlushed()
    {
    }

    public void OnEvent(int database, EventClass kind, ReadOnlySpan<byte> name, ReadOnlySpan<byte> key)
    {
    }

    public void Save(RdbExtras extras)
    {
        if (IsExact)
            extras.Add(Field, [(byte)'1']);
    }

    public void Restore(RdbExtras extras) => IsExact = extras.Find(Field) is not null;
}
