namespace Raft.Storage.Driver;

/// <summary>
/// Stores the length of the longest read lease that this member may have granted to a leader, so that the member still
/// honors that lease after a restart.
/// </summary>
internal sealed class LeaseFile(ReplicaFiles files)
{
    public const string FileName = "raft.lease";

    private readonly NumberFile _file = new(files, FileName, "the granted lease");

    /// <inheritdoc cref="NumberFile.Read"/>
    public TimeSpan Read() => new(_file.Read());

    /// <inheritdoc cref="NumberFile.Write"/>
    public void Write(TimeSpan lease) => _file.Write(lease.Ticks);
}
