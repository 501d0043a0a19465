namespace Raft.Storage.Driver;

/// <summary>The longest lease that a member may have granted, in ticks.</summary>
internal sealed class LeaseFile(ReplicaFiles files)
{
    public const string FileName = "raft.lease";

    private readonly NumberFile _file = new(files, FileName, "the granted lease");

    /// <inheritdoc cref="NumberFile.Read"/>
    public TimeSpan Read() => new(_file.Read());

    /// <inheritdoc cref="NumberFile.Write"/>
    public void Write(TimeSpan lease) => _file.Write(lease.Ticks);
}
