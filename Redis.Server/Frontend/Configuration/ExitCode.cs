namespace Redis.Server.Frontend;

/// <summary>How the process ends; scripts and supervisors rely on the numbers, docs/operations.md lists them.</summary>
internal static class ExitCode
{
    public const int Success = 0;

    /// <summary>A bad option, as in Redis.</summary>
    public const int BadOptions = 1;

    /// <summary>Another process uses the data directory.</summary>
    public const int DirectoryLocked = 2;

    /// <summary>The data is damaged, belongs to another node, or holds what this server does not have.</summary>
    public const int DataDamaged = 3;

    /// <summary>The data directory cannot be read or written.</summary>
    public const int DirectoryUnusable = 4;

    /// <summary>A port cannot be listened on.</summary>
    public const int CannotListen = 5;

    /// <summary>An operator's command has failed.</summary>
    public const int CommandFailed = 6;

    /// <summary>The node has no memory left for what the others apply.</summary>
    public const int OutOfMemory = 7;

    /// <summary>A bug in the server.</summary>
    public const int Unexpected = 70;
}
