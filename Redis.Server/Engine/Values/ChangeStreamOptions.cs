using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Values;

/// <summary>The options of the stream of changes, while it is turned on.</summary>
/// <param name="Key">change-stream: the name of the stream in database 0.</param>
/// <param name="Events">change-stream-events: the classes that are recorded.</param>
/// <param name="Patterns">change-stream-keys: glob patterns, separated by spaces. Empty selects all keys.</param>
/// <param name="MaxLength">change-stream-maxlen: the number of events that are kept.</param>
internal sealed record ChangeStreamOptions(
    string Key, EventClass Events = EventClass.All, string Patterns = "",
    long MaxLength = ChangeStreamOptions.DefaultMaxLength)
{
    public const long DefaultMaxLength = 100_000;

    /// <summary>
    /// The classes of events that report a change. All is the class "A" of Redis, which leaves out the other three.
    /// </summary>
    public const EventClass Changes = EventClass.All | EventClass.New | EventClass.Overwritten | EventClass.TypeChanged;
}
