namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// Says what a node would found at its next start if its disk were empty. It cannot tell such a loss from its first
/// start, so a cluster may grow only once the options that founded it no longer would.
/// </summary>
internal static class FoundingOptions
{
    /// <summary>Joining nodes and tools recognize both refusals by these words.</summary>
    public const string Refusal = "the cluster may not grow yet";

    private const string Ways = "CONFIG SET and CONFIG REWRITE do that, unless the command line has the option";

    /// <summary>The step to take if the node would found a cluster without asking another; otherwise null.</summary>
    public static string? StepBeforeJoin(ServerOptions options)
    {
        string step;
        if (options.Raft.FormsAlone)
            step = "Give it raft.standalone member, or a raft.bootstrap that names all nodes";
        else if (options.Raft.BootstrapName?.Count == 1 || options.BootstrapsOnlyItself)
            step = "Give it a raft.bootstrap that names all nodes";
        else
            return null;

        return $"would found a second cluster if it lost its disk. {step}. {Ways}";
    }

    /// <summary>The step to take if the node's group would found itself with slots; otherwise null.</summary>
    public static string? StepBeforeLink(ServerOptions options)
    {
        bool foundsItself = options.Raft is not { FormsAlone: false, Bootstrap: [], BootstrapName: null };
        return foundsItself && options.Table.Find("raft.slot-config") is { Text.Length: > 0 }
            ? "would claim slots that it may have given away if its group lost all disks. Give each node of the group "
                + $"an empty raft.slot-config. {Ways}"
            : null;
    }
}
