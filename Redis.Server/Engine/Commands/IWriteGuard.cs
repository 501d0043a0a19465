namespace Redis.Server.Engine.Commands;

/// <summary>
/// Rejects clients' writes while the data are replicated from an upstream Redis or restored from a backup.
/// </summary>
internal interface IWriteGuard
{
    bool IsReadOnly { get; }

    /// <summary>Whether a command of a client or script is refused now.</summary>
    bool Forbids(Command command);
}
