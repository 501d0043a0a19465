using System.Globalization;

namespace Benchmarks.Measuring;

/// <summary>The resident memory of a Linux process and what it has written, in bytes.</summary>
internal static class ProcessMemory
{
    public static long Resident(int process) => Field(process, "VmRSS:");

    /// <summary>The resident memory without the pages of files, which the kernel can drop.</summary>
    public static long Private(int process) => Field(process, "RssAnon:") + Field(process, "RssShmem:");

    /// <summary>The peak since <see cref="ResetPeak"/>.</summary>
    public static long Peak(int process) => Field(process, "VmHWM:");

    public static void ResetPeak(int process) => File.WriteAllText($"/proc/{process}/clear_refs", "5");

    /// <summary>The bytes that the process and its ended children have passed to write calls.</summary>
    public static long Written(int process) => long.Parse(
        File.ReadLines($"/proc/{process}/io").Select(line => line.Split(' ')).First(words => words[0] == "wchar:")[1],
        CultureInfo.InvariantCulture);

    private static long Field(int process, string name)
    {
        string line = File.ReadLines($"/proc/{process}/status")
            .First(l => l.StartsWith(name, StringComparison.Ordinal));
        return long.Parse(
            line[name.Length..].Split(' ', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries)[0],
            CultureInfo.InvariantCulture) * 1024;
    }
}
