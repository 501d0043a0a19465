using System.Globalization;
using Raft.Core;
using Raft.Storage;
using Raft.Storage.Driver;
using Raft.Storage.Holds;
using Redis.Server.Tools.Log;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tools;

/// <summary>
/// The subcommand <c>recover</c>: bootstraps a new single-node cluster from a survivor's data, after the majority is
/// lost permanently. It works on a copy, and moves the original files unchanged to a subdirectory.
/// </summary>
internal sealed class Recovery(
    string directory, ServerOptions options, string[] arguments, BadKeyRemover? badKeys, ToolContext context)
{
    private readonly string _scratch = Path.Combine(directory, RecoverySwap.ScratchName);

    // Set once the directory is locked.
    private SurvivorFiles _files = null!;

    // Set if the survivor's files are missing or damaged.
    private string? _lossWarning;

    public static Subcommand Subcommand =>
        new("recover", "Makes a stopped node the only member of a new cluster, after the majority was lost.", Define);

    private bool IsForced { get; init; }

    private TextWriter Output => context.Output;

    private string ScratchSnapshot => Path.Combine(_scratch, _files.Snapshot);

    /// <summary>The file that exists while this node's data is known to differ from the majority's.</summary>
    private string DivergenceFlagFile => Path.Combine(directory, StateDigests.MarkerFileName);

    private static void Define(SubcommandSyntax syntax)
    {
        syntax.Describe("Acknowledged writes that had not reached this node are lost.");
        Lazy<string?> directory =
            syntax.Text("--dir", "directory", "The node's data directory, unless its configuration file names it.");
        Lazy<bool> yes = syntax.Flag("--yes", "Do not ask for confirmation.");
        Lazy<bool> force = syntax.Flag("--force", "Do not ask the other members whether the cluster still runs.");
        Lazy<string?> badKeysDirectory = BadKeyRemover.Declare(syntax);
        Lazy<IReadOnlyList<string>> rest = syntax.ServerArguments("The node's configuration file and other options.");
        syntax.Handle(context =>
        {
            if (rest.Value is [var first, ..] && Directory.Exists(first))
                throw syntax.Invalid($"'{first}' is no configuration file: name a data directory with --dir");

            string[] arguments = directory.Value is { } path ? [.. rest.Value, "--dir", path] : [.. rest.Value];
            ServerOptions options = CommandLine.Parse(context.Modules, arguments, TextReader.Null);
            // One argument may hold both an option and its value, as in "--dir data".
            if (options.ConfigFile is null && !arguments.Any(argument => argument.Split(' ')[0] == "--dir"))
                throw syntax.Invalid("name the data directory with --dir");

            BadKeyRemover? badKeys = badKeysDirectory.Value is { } saved ? new(saved, context) : null;
            return Platform.Wait(RunAsync(options, arguments, badKeys, context, yes.Value, force.Value));
        });
    }

    private static async Task<int> RunAsync(ServerOptions options, string[] arguments, BadKeyRemover? badKeys,
        ToolContext context, bool isConfirmed, bool isForced)
    {
        try
        {
            string path = SharedDirectory.Find(
                options.Directory, options.Raft.LogFileName, options.DbFileName, options.AdvertisedPort)
                ?? options.Directory;

            // Locks the directory, which fails if a node is running on it.
            using DataDirectory locked = DataDirectory.Open(path, context.Disk);
            Recovery recovery = new(path, options, arguments, badKeys, context) { IsForced = isForced };
            return await recovery.RunAsync(new RecoverySwap(locked), isConfirmed).ConfigureAwait(false);
        }
        catch (DataDirectoryLockedException exception)
        {
            context.Output.WriteLine(
                $"The data directory '{exception.Directory}' is in use by another process. Stop the node first.");
            return ExitCode.DirectoryLocked;
        }
        catch (StorageException exception)
            when (exception is not SnapshotDamagedException
                && exception.InnerException is RdbFormatException { BadKey: { } key } && badKeys is null)
        {
            context.Output.WriteLine($"In the snapshot, {key}. Nothing was changed. {BadKeyRemover.Advice}.");
            return ExitCode.DataDamaged;
        }
        catch (InvalidDataException exception)
        {
            context.Output.WriteLine($"In the snapshot, {exception.Message}. Nothing was changed.");
            return ExitCode.DataDamaged;
        }
        catch (Exception exception) when (exception is StorageException or IOException or UnauthorizedAccessException)
        {
            context.Output.WriteLine(exception.Message);
            bool isIoFailure = (exception.InnerException ?? exception) is IOException or UnauthorizedAccessException;
            return isIoFailure ? ExitCode.DirectoryUnusable : ExitCode.DataDamaged;
        }
    }

    private async Task<int> RunAsync(RecoverySwap swap, bool isConfirmed)
    {
        if (swap.UndoIfUnfinished())
            context.Error.WriteLine("The files of an interrupted recovery were put back.");

        if (SurvivorSalvage.ReadIdentity(directory) is not { } survivor)
        {
            Output.WriteLine($"There is no cluster data in {directory}.");
            Output.WriteLine("If only a snapshot is left, start a node on it, and send RAFT.CLUSTER INIT.");
            return ExitCode.CommandFailed;
        }

        if (SurvivorFiles.Find(directory, options, arguments, survivor.ClusterId, out string doubt) is not { } files)
        {
            Output.WriteLine($"{doubt} Give recover the node's configuration file, or that option.");
            Output.WriteLine("Nothing was changed.");
            return ExitCode.CommandFailed;
        }

        _files = files;
        RebuiltCluster? rebuilt = null;
        try
        {
            CopyToScratch();
            rebuilt = await RebuildAsync(survivor, isConfirmed).ConfigureAwait(false);
        }
        finally
        {
            if (rebuilt is null && Directory.Exists(_scratch))
                Directory.Delete(_scratch, recursive: true);
        }

        if (rebuilt is null)
        {
            Output.WriteLine("Nothing was changed.");
            return ExitCode.CommandFailed;
        }

        string aside = SwapInRecoveredFiles(swap, survivor.ClusterId);
        Output.WriteLine($"Recovered: cluster {rebuilt.Id}, of this node alone, at {rebuilt.Address}.");
        if (files.IsSnapshotNameGuessed)
            Output.WriteLine($"Its snapshot is {files.Snapshot}. Rename that if the node has another dbfilename.");

        Output.WriteLine(
            $"The old files are in {aside}. Start the node as usual, then let nodes with empty directories JOIN it.");
        if (rebuilt.HasOtherGroups)
        {
            Output.WriteLine("It is one of several groups, and serves no data until the others accept it. "
                + "See docs/lost-majority.md#recover-one-of-several-groups");
        }

        return ExitCode.Success;
    }

    /// <summary>
    /// Turns the copy into a new cluster: one node applies the whole log and saves a snapshot, which a second node
    /// imports. Returns null if the old cluster still runs, or the operator does not confirm.
    /// </summary>
    private async Task<RebuiltCluster?> RebuildAsync(Metadata survivor, bool isConfirmed)
    {
        string address;
        int databases;
        RemoveBadKeys();
        WarnOfRepairs();
        using (IIsolatedNode node = await OpenSurvivorAsync(survivor).ConfigureAwait(false))
        {
            RaftStatus status = node.Status ?? throw new StorageException("The node's state could not be restored.");
            RunningCluster others = new(options, survivor, status.Configuration, new(() => CouldServe(node)));
            if (!IsForced && others.FindRefusal() is { } refusal)
            {
                Output.WriteLine(refusal);
                DescribeOthers(others, isRefused: true);
                return null;
            }

            Describe(survivor, status);
            DescribeOthers(others, isRefused: false);
            if (!isConfirmed && !Confirm())
                return null;

            await node.RecoverAloneAsync().ConfigureAwait(false);
            address = options.Raft.Address.Length > 0 ? options.Raft.Address
                : status.Configuration.Find(survivor.NodeId)?.Address ?? options.AdvertisedAddress;
            databases = Math.Max(options.Data.Databases, DatabasesOf(node.State));
        }

        RemoveBadKeys(); // the log may have made another
        return await BootstrapAsync(address, databases).ConfigureAwait(false);
    }

    /// <summary>Whether starting the survivor is an alternative to this recovery.</summary>
    private bool CouldServe(IIsolatedNode copy)
    {
        bool isFaulty = _lossWarning is not null || copy.WouldBeHeld || File.Exists(DivergenceFlagFile);
        if (isFaulty || badKeys is not null)
            return false;

        // A start also checks files that the copy lacks.
        return DirectoryCheck.Run(directory, _files.Snapshot, context with { Output = TextWriter.Null });
    }

    private void RemoveBadKeys()
    {
        if (File.Exists(ScratchSnapshot))
            badKeys?.RemoveFrom(ScratchSnapshot, context.Stop);
    }

    private void WarnOfRepairs()
    {
        if (!File.Exists(ScratchSnapshot))
            return;

        using FileStream file = File.OpenRead(ScratchSnapshot);
        foreach (string warning in context.SnapshotCheck.Run(file, context.Stop).Warnings)
            Output.WriteLine($"warning: {warning}.");
    }

    /// <summary>The group's number of databases. Data that came from a Redis may use more.</summary>
    private static int DatabasesOf(CommandContext state)
    {
        int count = state.Options.Databases;
        foreach (Keyspace keyspace in state.Databases.Used)
        {
            if (keyspace.Count > 0)
                count = Math.Max(count, keyspace.Number + 1);
        }

        return count;
    }

    private void CopyToScratch()
    {
        if (Directory.Exists(_scratch))
            Directory.Delete(_scratch, recursive: true); // left by an interrupted recovery
        Directory.CreateDirectory(_scratch);
        foreach (string file in _files.In(directory).Concat(FilesNamed(ApplyMark.FileName)))
            File.Copy(file, Path.Combine(_scratch, Path.GetFileName(file)));
    }

    /// <summary>The paths of those of these files that the survivor has.</summary>
    private IEnumerable<string> FilesNamed(params string[] names) =>
        names.Select(name => Path.Combine(directory, name)).Where(File.Exists);

    private void Describe(Metadata survivor, RaftStatus status)
    {
        Output.WriteLine($"cluster    {survivor.ClusterId}");
        Output.WriteLine($"node       {survivor.NodeId}");
        Output.WriteLine($"last entry {status.LastEntry.Index}, of term {status.LastEntry.Term}");
        Output.WriteLine($"snapshot   up to entry {status.Snapshot?.Last.Index ?? 0}");
        Output.WriteLine("members    " + string.Join(", ", status.Configuration.Members.Select(
            member => $"{member.Id} at {member.Address}{(member.IsVoter ? "" : " (no vote)")}")));
        Output.WriteLine();
        Output.WriteLine("""
            This makes a NEW cluster of this node alone. Acknowledged writes that this node has not received are lost,
            and unacknowledged writes at the end of its log take effect. If several nodes survived, recover the one
            whose last entry has the highest term, then the highest index. If the survivors are a majority, start them
            instead. The other nodes must join with empty directories.
            """);
        if (_lossWarning is not null)
        {
            Output.WriteLine();
            Output.WriteLine(_lossWarning);
        }

        if (File.Exists(DivergenceFlagFile))
        {
            Output.WriteLine();
            Output.WriteLine("""
                WARNING: this node's data differed from the majority's, and was not repaired. It is rebuilt from the
                snapshot and the log, which may hold the same fault. Prefer another survivor, or check the data
                afterwards. The subdirectory diverged/ has the node's files from the time when the difference was found.
                """);
        }
    }

    /// <summary>Prints one line for each node that was asked.</summary>
    private void DescribeOthers(RunningCluster others, bool isRefused)
    {
        if (others.Answers.Count > 0)
        {
            Output.WriteLine();
            Output.WriteLine("These nodes have answered:");
            foreach (string answer in others.Answers)
                Output.WriteLine($"  {answer}");
        }

        if (others.Failures.Count == 0)
            return;

        Output.WriteLine();
        Output.WriteLine(isRefused
            ? "These nodes could not be asked:"
            : "These nodes could not be asked whether the cluster still runs. Make sure that it does not:");
        foreach (string failure in others.Failures)
            Output.WriteLine($"  {failure}");

        Output.WriteLine("Nodes with TLS answer only if recover has this node's configuration and certificates.");
    }

    private bool Confirm()
    {
        Output.Write("Type \"recover\" to go on: ");
        Output.Flush();
        return context.Input.ReadLine()?.Trim() == "recover";
    }

    /// <summary>Loads the copy as it is, or else as much of it as is intact.</summary>
    private async Task<IIsolatedNode> OpenSurvivorAsync(Metadata survivor)
    {
        // The store id is 0 if the metadata file was unusable, so that the identity was read from the log.
        bool hasMetadata = survivor.StoreId != 0;
        try
        {
            if (hasMetadata)
                return await OpenCopyAsync([]).ConfigureAwait(false);
        }
        catch (StorageException exception)
            when (exception is LogDamagedException or SnapshotDamagedException or ForeignFileException)
        {
            // Continue with the salvage below, which warns about the damage.
        }

        try
        {
            return await SalvageAsync(survivor).ConfigureAwait(false);
        }
        catch (SnapshotDamagedException)
        {
            // The snapshot is unusable, so try again with the log alone.
            File.Delete(ScratchSnapshot);
            return await SalvageAsync(survivor).ConfigureAwait(false);
        }
    }

    private Task<IIsolatedNode> SalvageAsync(Metadata survivor)
    {
        _lossWarning = new SurvivorSalvage(directory, _files, survivor).Repair(_scratch);
        return OpenCopyAsync([]);
    }

    /// <summary>Loads the copy into an isolated node.</summary>
    private async Task<IIsolatedNode> OpenCopyAsync(string[] extraArguments)
    {
        // A relative path means the node's own directory, and not the copy's.
        string[] users = options.Security.AclFile is { Length: > 0 } file
            ? ["--aclfile", Path.GetFullPath(options.ResolvePath(file))] : [];
        IIsolatedNode node = context.CreateIsolatedNode(CommandLine.Parse(context.Modules,
        [
            .. arguments, "--dir", _scratch, "--dbfilename", _files.Snapshot, "--raft.log-filename", _files.Log,
            .. users, .. extraArguments,
        ], TextReader.Null));
        try
        {
            await node.OpenAsync().ConfigureAwait(false);
            return node;
        }
        catch
        {
            node.Dispose();
            throw;
        }
    }

    /// <summary>Bootstraps a new cluster from the snapshot alone, as from a Redis's RDB file.</summary>
    private async Task<RebuiltCluster> BootstrapAsync(string address, int databases)
    {
        foreach (string file in _files.In(_scratch))
        {
            if (Path.GetFileName(file) != _files.Snapshot)
                File.Delete(file);
        }

        using IIsolatedNode node = await OpenCopyAsync(
            ["--raft.addr", address, "--databases", databases.ToString(CultureInfo.InvariantCulture)])
            .ConfigureAwait(false);
        string id = await node.BootstrapAsync().ConfigureAwait(false);
        bool hasOtherGroups = context.Modules.Any(module => module.TopologyOf(node.State) is { Groups.Count: > 1 });
        return new RebuiltCluster(id, address, hasOtherGroups);
    }

    /// <summary>Returns the path of the subdirectory that now has the old files.</summary>
    private string SwapInRecoveredFiles(RecoverySwap swap, string oldClusterId)
    {
        // The marker would make the only node wait for a leader's snapshot, and a damaged lease would stop its start.
        // The new cluster has no peers. The names of unused segments would suggest that the new log has lost some.
        IEnumerable<string> oldFiles = _files.In(directory).Concat(_files.UnusedSegmentsIn(directory))
            .Concat(FilesNamed(StateDigests.MarkerFileName, LeaseFile.FileName, ReplicaFiles.PeersName));
        return swap.Run(oldClusterId, NamesOf(oldFiles), NamesOf(_files.In(_scratch)));

        static string[] NamesOf(IEnumerable<string> paths) => [.. paths.Select(path => Path.GetFileName(path))];
    }

    private sealed record RebuiltCluster(string Id, string Address, bool HasOtherGroups);
}
