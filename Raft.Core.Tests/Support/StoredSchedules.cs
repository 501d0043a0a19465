using System.IO.Compression;
using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Raft.Core.Tests.Harness;

/// <summary>Schedules in files. Unlike a seed, a file keeps its meaning when the generator changes.</summary>
internal static partial class StoredSchedules
{
    /// <summary>One test case with the path of each file in the folder OnceFailed of this folder.</summary>
    public static IEnumerable<TestCaseData> OnceFailed(string folder) => Directory
        .GetFiles(Path.Combine(SourceTree.Root, folder, "OnceFailed")).Order(StringComparer.Ordinal)
        .Select(path => new TestCaseData(path).SetArgDisplayNames(Path.GetFileName(path)));

    /// <summary>
    /// The text of a file, which may be compressed. In it, <c>&lt;hex:LENGTH:SEED&gt;</c> stands for a large value of
    /// random digits.
    /// </summary>
    public static string Read(string path)
    {
        using FileStream file = File.OpenRead(path);
        using StreamReader reader = new(
            Path.GetExtension(path) == ".gz" ? new GZipStream(file, CompressionMode.Decompress) : file);
        return LargeValue().Replace(reader.ReadToEnd(),
            value => new Random(Number(value.Groups[2])).GetHexString(Number(value.Groups[1])));

        static int Number(Group digits) => int.Parse(digits.ValueSpan, provider: null);
    }

    [GeneratedRegex(@"<hex:(\d+):(\d+)>")]
    private static partial Regex LargeValue();
}
