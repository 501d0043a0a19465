using System.Formats.Tar;
using System.IO.Compression;

namespace Redis.Server.Tests.Releases;

/// <summary>The archives in Redis.Server.Tests/Releases, which hold what earlier releases have stored.</summary>
internal static class ReleasedData
{
    public static async Task UnpackAsync(string name, string directory)
    {
        string archive = Path.Combine(AppContext.BaseDirectory, "Releases", $"{name}.tar.gz");
        await using GZipStream content = new(File.OpenRead(archive), CompressionMode.Decompress);
        await TarFile.ExtractToDirectoryAsync(content, directory, overwriteFiles: false);
    }
}
