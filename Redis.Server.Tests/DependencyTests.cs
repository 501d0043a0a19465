using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Redis.Server.Tests;

/// <summary>Reads the sources as text: a file depends on another if it names one of its types.</summary>
internal sealed class DependencyTests
{
    private static readonly Regex CommentOrString = new(@"//[^\n]*|""(?:\\.|[^""\\\n])*""");
    private static readonly Regex Declaration = new(
        @"^(?:internal|public)[\w ]*\b(?:class|struct|interface|enum|record|delegate \S+) ([A-Z]\w+)",
        RegexOptions.Multiline);

    // A word that follows a dot, or is called, assigned or given a body, names a member, unless it follows "new".
    private static readonly Regex Use = new(@"(?<=new )[A-Z]\w+|(?<![\w.])[A-Z]\w+\b(?!\s*(?:[({;]|=[^=]|,\s*$))");

    // A host registers a store, and the format knows the owner of the store's values. A node warms up on a test
    // cluster, which it bootstraps without a wait.
    private static readonly string[] AllowedUses =
    [
        "Node/Hosting/RaftServiceCollectionExtensions.cs uses Store/RaftStore.cs",
        "Serialization/Image/PackageClass.cs uses Store/RaftDictionary.cs",
        "Node/JitWarmUp.cs uses Testing/RaftTestCluster.cs",
        "Node/Membership/NodeMembership.cs uses Testing/MemoryNetwork.cs",
    ];

    [TestCase("Raft.Storage", "Raft.Storage")]
    [TestCase("Redis.Server/Frontend", "the frontend")]
    [TestCase("Redis.Server/Engine", "the engine")]
    [LongInGate(DefaultCases = 1)]
    public void AFolder_UsesNoLaterOne_OfTheDocumentedOrder(string project, string row)
    {
        string order = File.ReadLines(SourceTree.PathOf("docs", "internals", "architecture.md"))
            .Single(line => line.StartsWith($"| {row} | `", StringComparison.Ordinal));
        Dictionary<string, int> layers = order.Split(';').Index()
            .SelectMany(layer => Regex.Matches(layer.Item, @"`(\w+)`").Select(at => (at.Groups[1].Value, layer.Index)))
            .ToDictionary();
        Dictionary<string, string> code = SourcesOf(project);
        Assert.That(code.Keys.Select(FolderOf).Distinct(), Is.EquivalentTo(layers.Keys));

        Assert.That(
            from file in UsesOf(code)
            where !file.Key.StartsWith("Common/Platform/", StringComparison.Ordinal)
            from used in file.Value
            where layers[FolderOf(used)] > layers[FolderOf(file.Key)] && IsVisible(code[file.Key], FolderOf(used))
            select $"{file.Key} uses {used}",
            Is.EquivalentTo(project == "Raft.Storage" ? AllowedUses : []));

        // Members of the engine share names with types. Its folders are namespaces, and none is imported globally.
        bool IsVisible(string text, string folder) =>
            row != "the engine" || Regex.IsMatch(text, $@"Engine\.{folder}\b|(?<![\w.]){folder}\.[A-Z]\w+\.");
    }

    // An extension method is used without the name of its class, but not without its namespace.
    [Test]
    public void NeitherTheStoreNorTheFormatOfValues_UsesTheStateMachines([Values("Store", "Serialization")] string part)
    {
        Dictionary<string, string> code = SourcesOf("Raft.Storage");
        string[] files = [.. code.Keys.Where(file => FolderOf(file) == part)];
        Assert.That(files, Is.Not.Empty);
        Assert.That(files.Where(file => Regex.IsMatch(code[file], @"\b(Raft)?StateMachines?\b")), Is.Empty);
    }

    [Test]
    public void NoCycleOfTheFrontend_HasMoreThanTenFiles()
    {
        Dictionary<string, string> code = SourcesOf("Redis.Server/Frontend");
        Dictionary<string, HashSet<string>> reached = UsesOf(code);
        Assert.That(reached["Requests/Admission/Gate.cs"], Does.Contain("Requests/Admission/RequestClassifier.cs"));

        foreach (string via in code.Keys)
        {
            foreach (HashSet<string> files in reached.Values.Where(files => files.Contains(via)))
                files.UnionWith(reached[via]);
        }

        string[] largest = code.Keys
            .Select(file => reached[file].Where(other => reached[other].Contains(file)).Order().ToArray())
            .MaxBy(cycle => cycle.Length)!;
        Assert.That(largest, Has.Length.AtMost(10), string.Join(", ", largest));
    }

    // The shared code may name the apply loop, because its queue is the way from one thread to the other.
    [TestCase("Admission", "Answering", null)]
    [TestCase("Answering", "Admission", null)]
    [TestCase("Shared", "Admission", null)]
    [TestCase("Shared", "Answering", "Answering/ServerApplyLoop.cs")]
    public void APartOfTheRequestPath_DoesNotUseTheOtherThreadsCode(string part, string other, string? allowed)
    {
        const string Requests = "Redis.Server/Frontend/Requests";
        Dictionary<string, string> code = SourcesOf(Requests);
        Assert.That(Directory.GetFiles(SourceTree.PathOf(Requests), "*.cs"), Is.Empty);
        Assert.That(code.Keys.Select(FolderOf).Distinct(), Is.EquivalentTo(["Admission", "Answering", "Shared"]));

        Assert.That(
            from file in UsesOf(code)
            from used in file.Value
            where FolderOf(file.Key) == part && FolderOf(used) == other && used != allowed
            select $"{file.Key} uses {used}",
            Is.Empty);
    }

    // Admission's context and connection do not lead to these types, so it would have to name one in order to use it.
    [Test]
    public void Admission_NamesNothingThatBelongsToTheApplyThread() => Assert.That(
        SourcesOf("Redis.Server/Frontend/Requests").Where(file => FolderOf(file.Key) == "Admission")
            .Where(file => Regex.IsMatch(file.Value, @"\b(CommandContext|ConnectionContext|LocalClient)\b"))
            .Select(file => file.Key),
        Is.Empty);

    private static string FolderOf(string file) => file.Split('/')[0];

    /// <summary>The code of each file in a folder of the project, without comments and strings.</summary>
    private static Dictionary<string, string> SourcesOf(string project) => Directory
        .GetDirectories(SourceTree.PathOf(project)).Where(folder => Path.GetFileName(folder) is not ("bin" or "obj"))
        .SelectMany(folder => Directory.GetFiles(folder, "*.cs", SearchOption.AllDirectories))
        .ToDictionary(file => Path.GetRelativePath(SourceTree.PathOf(project), file).Replace('\\', '/'),
            file => CommentOrString.Replace(File.ReadAllText(file), " "));

    private static Dictionary<string, HashSet<string>> UsesOf(Dictionary<string, string> code)
    {
        ILookup<string, string> declaring = code
            .SelectMany(file => Declaration.Matches(file.Value).Select(type => (Type: type.Groups[1].Value, file.Key)))
            .ToLookup(found => found.Type, found => found.Key);
        return code.ToDictionary(
            file => file.Key, file => Use.Matches(file.Value).SelectMany(word => declaring[word.Value]).ToHashSet());
    }
}
