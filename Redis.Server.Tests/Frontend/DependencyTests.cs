using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Redis.Server.Tests.Frontend;

/// <summary>Reads the frontend's sources as text: a file depends on another if it names one of its types.</summary>
internal sealed class DependencyTests
{
    private static readonly Regex CommentOrString = new(@"//[^\n]*|""(?:\\.|[^""\\\n])*""");
    private static readonly Regex Declaration = new(
        @"^internal[\w ]*\b(?:class|struct|interface|enum|record|delegate \S+) ([A-Z]\w+)", RegexOptions.Multiline);

    // A word that follows a dot, or is called, assigned or given a body, names a member, unless it follows "new".
    private static readonly Regex Use = new(@"(?<=new )[A-Z]\w+|(?<![\w.])[A-Z]\w+\b(?!\s*(?:[({;]|=[^=]|,\s*$))");

    [Test]
    public void NoCycle_HasMoreThanTenFiles()
    {
        Dictionary<string, string> code = Directory.GetDirectories(SourceTree.PathOf("Redis.Server", "Frontend"))
            .Where(folder => Path.GetFileName(folder) is not ("bin" or "obj"))
            .SelectMany(folder => Directory.GetFiles(folder, "*.cs", SearchOption.AllDirectories))
            .ToDictionary(file => Path.GetFileName(file), file => CommentOrString.Replace(File.ReadAllText(file), " "));
        ILookup<string, string> declaring = code
            .SelectMany(file => Declaration.Matches(file.Value).Select(type => (Type: type.Groups[1].Value, file.Key)))
            .ToLookup(found => found.Type, found => found.Key);
        Dictionary<string, HashSet<string>> reached = code.ToDictionary(
            file => file.Key, file => Use.Matches(file.Value).SelectMany(word => declaring[word.Value]).ToHashSet());
        Assert.That(reached["Gate.cs"], Does.Contain("RequestClassifier.cs"));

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
}
