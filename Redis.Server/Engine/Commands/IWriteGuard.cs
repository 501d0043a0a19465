namespace Redis.Server.Engine;

/// <summary>Refuses clients' writes while the data come from elsewhere: a followed Redis, or a backup.</summary>
internal interface IWriteGuard
{
    bool IsReadOnly { get; }

    /// <summary>Whether a command of a client or script is refused now.</summary>
    bool Forbids(Command command);
}
