using System.Globalization;
using Raft.Core;
using Raft.Storage;
using Raft.Storage.Driver;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tools;

/// <summary>
/// The subcommand <c>recover</c>: bootstraps a new single-node cluster from a survivor's data, after the majority is
/// lost permanently. It works on a copy, and moves the original files unchanged to a subdirectory.
/// </summary>
internal sealed class Recovery(
    string directory, ServerOptions options, string[] arguments, BadKeyRemover? badKeys, ToolContext context)
{
    private const string ScratchName = "recovering";

    private readonly string _scratch = Path.Combine(directory, ScratchName);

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
            return RunAsync(options, arguments, badKeys, context, yes.Value, force.Value).GetAwaiter().GetResult();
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
            using DataDirectory locked = DataDirectory.Open(path, new PosixDisk());
            Recovery recovery = new(path, options, arguments, badKeys, context) { IsForced = isForced };
            return await recovery.RunAsync(isConfirmed).ConfigureAwait(false);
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

    private async Task<int> RunAsync(bool isConfirmed)
    {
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
        (string ClusterId, string Address)? rebuilt = null;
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

        (string clusterId, string address) = rebuilt.Value;
        string aside = SwapInRecoveredFiles(survivor.ClusterId);
        Output.WriteLine($"Recovered: cluster {clusterId}, of this node alone, at {address}.");
        if (files.IsSnapshotNameGuessed)
            Output.WriteLine($"Its snapshot is {files.Snapshot}. Rename that if the node has another dbfilename.");

        Output.WriteLine(
            $"The old files are in {aside}. Start the node as usual, then let nodes with empty directories JOIN it.");
        return ExitCode.Success;
    }

    /// <summary>
    /// Turns the copy into a new cluster: one node applies the whole log and saves a snapshot, which a second node
    /// imports. Returns null if the old cluster still runs, or the operator does not confirm.
    /// </summary>
    private async Task<(string ClusterId, string Address)?> RebuildAsync(Metadata survivor, bool isConfirmed)
    {
        string address;
        int databases;
        RemoveBadKeys();
        WarnOfRepairs();
        using (IIsolatedNode node = await OpenSurvivorAsync(survivor).ConfigureAwait(false))
        {
            RaftStatus status = node.Status ?? throw new StorageException("The node's state could not be restored.");
            RunningCluster others = new(options, survivor, status.Configuration);
            if (!IsForced && others.FindEvidence() is { } evidence)
            {
                Output.WriteLine($"""
                    The cluster runs without this node: {evidence}.
                    Start this node. If you must replace it, keep its files until you have checked the cluster's data.
                    To give up the others' data, stop them first. If they belong to another cluster, add --force.
                    To make a separate cluster from a copy of a node's directory, add --force and another --raft.addr.
                    """);
                return null;
            }

            Describe(survivor, status);
            DescribeUnasked(others.Failures);
            if (!isConfirmed && !Confirm())
                return null;

            await node.RecoverAloneAsync().ConfigureAwait(false);
            address = options.Raft.Address.Length > 0 ? options.Raft.Address
                : status.Configuration.Find(survivor.NodeId)?.Address ?? options.AdvertisedAddress;
            databases = Math.Max(options.Data.Databases, DatabasesOf(node.State));
        }

        RemoveBadKeys(); // the log may have made another
        return (await BootstrapAsync(address, databases).ConfigureAwait(false), address);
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
        foreach (string file in _files.In(directory))
            File.Copy(file, Path.Combine(_scratch, Path.GetFileName(file)));
    }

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

    private void DescribeUnasked(IReadOnlyList<string> failures)
    {
        if (failures.Count == 0)
            return;

        Output.WriteLine();
        Output.WriteLine("These nodes could not be asked whether the cluster still runs. Make sure that it does not:");
        foreach (string failure in failures)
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
    private async Task<string> BootstrapAsync(string address, int databases)
    {
        foreach (string file in _files.In(_scratch))
        {
            if (Path.GetFileName(file) != _files.Snapshot)
                File.Delete(file);
        }

        using IIsolatedNode node = await OpenCopyAsync(
            ["--raft.addr", address, "--databases", databases.ToString(CultureInfo.InvariantCulture)])
            .ConfigureAwait(false);
        return await node.BootstrapAsync().ConfigureAwait(false);
    }

    /// <summary>
    /// Moves the old files to a subdirectory, and puts the new files in their place. Returns the subdirectory's path.
    /// </summary>
    private string SwapInRecoveredFiles(string oldClusterId)
    {
        string aside = Path.Combine(directory, $"before-recovery-{oldClusterId[..8]}");
        for (int i = 2; Directory.Exists(aside); i++)
        {
            aside = Path.Combine(directory,
                string.Create(CultureInfo.InvariantCulture, $"before-recovery-{oldClusterId[..8]}-{i}"));
        }

        PosixDisk disk = new();
        disk.CreateDirectory(aside);
        foreach (string file in _files.In(directory))
            File.Move(file, Path.Combine(aside, Path.GetFileName(file)));

        // The marker would make the only node wait for a leader's snapshot, and a damaged lease would stop its start.
        // The new cluster has no peers.
        foreach (string name in (string[])[StateDigests.MarkerFileName, LeaseFile.FileName, ReplicaFiles.PeersName])
        {
            if (File.Exists(Path.Combine(directory, name)))
                File.Move(Path.Combine(directory, name), Path.Combine(aside, name));
        }

        disk.SyncDirectory(aside);
        foreach (string file in _files.In(_scratch))
            File.Move(file, Path.Combine(directory, Path.GetFileName(file)));
        disk.SyncDirectory(directory);
        Directory.Delete(_scratch, recursive: true);
        return aside;
    }
}
