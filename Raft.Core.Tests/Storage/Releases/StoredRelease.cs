using System.Formats.Tar;
using System.IO.Compression;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Testing;

namespace Raft.Core.Tests.Storage.Releases;

/// <summary>Opens the clusters in the archive of a release.</summary>
public abstract class StoredRelease(string commit)
{
    private readonly MemoryNetwork _network = new();
    private TemporaryDirectory _directory = null!;

    [OneTimeSetUp]
    public async Task Unpack()
    {
        _directory = new TemporaryDirectory();
        string archive = Path.Combine(SourceTree.Root, "Raft.Core.Tests", "Releases", $"{commit}.tar.gz");
        await using GZipStream tar = new(File.OpenRead(archive), CompressionMode.Decompress);
        await TarFile.ExtractToDirectoryAsync(tar, _directory.Path, overwriteFiles: false);
    }

    [OneTimeTearDown]
    public void Delete() => _directory.Dispose();

    protected static Guid Token(int n) => new($"00000000-0000-0000-0000-{n:000000000000}");

    protected string PathOf(string name) => Path.Combine(_directory["library"], name);

    protected static string AddressOf(int port) => $"127.0.0.1:{port}";

    /// <summary>Copies a stored directory, and returns the options of its node.</summary>
    protected RaftNodeOptions Copy(string name, int port, string directory)
    {
        Directory.CreateDirectory(directory);
        foreach (string file in Directory.GetFiles(PathOf($"{name}-{port}")))
            File.Copy(file, Path.Combine(directory, Path.GetFileName(file)));

        return OptionsOf(name, port, directory);
    }

    /// <summary>Restores a stored backup, and returns the options of its node.</summary>
    protected async Task<RaftNodeOptions> RestoreAsync(string name, int port, string directory)
    {
        RaftNodeOptions options = OptionsOf(name, port, directory);
        await using FileStream backup = File.OpenRead(PathOf($"{name}.backup"));
        await RaftNode.RestoreAsync(options, backup);
        return options;
    }

    protected Task<RaftTestCluster<T>> OpenAsync<T>(
        string name, int firstPort, Func<int, IStateMachine<T>> create, int nodes = 3, int version = 0,
        Func<int, RaftNodeOptions, RaftNodeOptions>? adjust = null)
    {
        adjust ??= (_, options) => options;
        return RaftTestCluster.StartAsync(nodes, create, options => adjust(IndexOf(options), options with
        {
            ClusterName = name,
            ApplicationVersion = version,
            Directory = PathOf($"{name}-{PortOf(options)}"),
            Address = AddressOf(PortOf(options)),
            Members = [.. Enumerable.Range(firstPort, nodes).Select(AddressOf)],
            Disk = null,
            TimeProvider = new ShiftedTime(),
            DigestInterval = TimeSpan.Zero, // the final check would replay a log whose beginning it has not seen
        }));

        int PortOf(RaftNodeOptions options) => firstPort + IndexOf(options);

        static int IndexOf(RaftNodeOptions options) => options.Members.ToList().IndexOf(options.Address);
    }

    /// <summary>For a node outside a RaftTestCluster, which would ignore raft.stopped.</summary>
    private RaftNodeOptions OptionsOf(string name, int port, string directory) => new()
    {
        ClusterName = name,
        Directory = directory,
        Address = AddressOf(port),
        Transport = _network.At(AddressOf(port)),
        TimeProvider = new ShiftedTime(),
    };

    /// <summary>Stays five minutes after the data was written, so that no timer fires and no token expires.</summary>
    protected sealed class ShiftedTime : TimeProvider
    {
        public override DateTimeOffset GetUtcNow() => new(2026, 1, 1, 0, 5, 0, TimeSpan.Zero);
    }
}
