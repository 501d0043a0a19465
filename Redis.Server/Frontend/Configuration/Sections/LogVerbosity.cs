namespace Redis.Server.Frontend.Configuration;

/// <summary>Redis's log levels, from most to least verbose.</summary>
internal enum LogVerbosity
{
    Debug,
    Verbose,
    Notice,
    Warning,

    /// <summary>Nothing is logged.</summary>
    Nothing,
}
