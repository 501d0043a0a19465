namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// The exit codes of the process. Scripts and supervisors rely on the numbers, which docs/troubleshooting.md lists.
/// </summary>
internal static class ExitCode
{
    public const int Success = 0;

    /// <summary>A bad option, as in Redis.</summary>
    public const int BadOptions = 1;

    /// <summary>Another process uses the data directory.</summary>
    public const int DirectoryLocked = 2;

    /// <summary>
    /// The data is damaged, belongs to another node, or uses a feature that this server does not support.
    /// </summary>
    public const int DataDamaged = 3;

    /// <summary>The data directory cannot be read or written.</summary>
    public const int DirectoryUnusable = 4;

    /// <summary>A port cannot be listened on.</summary>
    public const int CannotListen = 5;

    /// <summary>A subcommand of the executable has failed.</summary>
    public const int CommandFailed = 6;

    /// <summary>The node ran out of memory while applying committed entries.</summary>
    public const int OutOfMemory = 7;

    /// <summary>A running entry was skipped, and the node could not restart by itself.</summary>
    public const int MustRestart = 8;

    /// <summary>A bug in the server.</summary>
    public const int Unexpected = 70;
}
