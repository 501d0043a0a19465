namespace Redis.Server.Frontend;

/// <summary>Redis's log levels, the most talkative first.</summary>
internal enum LogVerbosity
{
    Debug,
    Verbose,
    Notice,
    Warning,

    /// <summary>Nothing is logged.</summary>
    Nothing,
}
