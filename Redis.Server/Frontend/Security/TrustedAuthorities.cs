using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Security;

/// <summary>The certificates of tls-ca-cert-file and tls-ca-cert-dir, and the files that they come from.</summary>
internal sealed class TrustedAuthorities
{
    private const string DirectoryOption = "tls-ca-cert-dir";

    /// <exception cref="FormatException">The file or the directory is missing, unreadable or invalid.</exception>
    public TrustedAuthorities(ServerOptions options)
    {
        TlsSection tls = options.Tls;
        if (tls.CaCertFile.Length > 0)
            Add(Read("tls-ca-cert-file", options.ResolvePath(tls.CaCertFile)), "tls-ca-cert-file", tls.CaCertFile);

        if (tls.CaCertDir.Length == 0)
            return;
        foreach (string file in ListAuthorities(options.ResolvePath(tls.CaCertDir)))
            AddOrSkip(file, Path.Combine(tls.CaCertDir, Path.GetFileName(file)));
    }

    public X509Certificate2Collection Certificates { get; } = [];

    /// <summary>The option and the first file that have each certificate, by its thumbprint.</summary>
    public Dictionary<string, (string Option, string Path)> Files { get; } = [];

    /// <summary>For each file of tls-ca-cert-dir that gave no authority, the reason.</summary>
    public List<string> SkippedFiles { get; } = [];

    /// <summary>Reads the certificates of a PEM file. An error's message begins with <paramref name="what"/>.</summary>
    /// <exception cref="FormatException">The file cannot be read, or has no certificate.</exception>
    public static X509Certificate2Collection Read(string what, string path)
    {
        X509Certificate2Collection found = [];
        try
        {
            found.ImportFromPemFile(path);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException
            or CryptographicException)
        {
            throw new FormatException($"{what}: '{path}' cannot be read: {exception.Message}", exception);
        }

        return found.Count > 0 ? found : throw new FormatException($"{what}: there is no PEM certificate in '{path}'");
    }

    private void Add(X509Certificate2Collection found, string option, string shownPath)
    {
        Certificates.AddRange(found);
        foreach (X509Certificate2 authority in found)
            Files.TryAdd(authority.Thumbprint, (option, shownPath));
    }

    /// <summary>
    /// Adds a file of tls-ca-cert-dir, or records why it is skipped. The directory often holds keys, parameters and
    /// dead links too, which Redis never opens.
    /// </summary>
    private void AddOrSkip(string file, string shownPath)
    {
        if (IsEmptyOrSpecial(file))
        {
            SkippedFiles.Add($"{DirectoryOption}: '{file}' is empty, or no regular file");
            return;
        }

        try
        {
            Add(Read(DirectoryOption, file), DirectoryOption, shownPath);
        }
        catch (FormatException exception)
        {
            SkippedFiles.Add(exception.Message);
        }
    }

    private static string[] ListAuthorities(string directory)
    {
        try
        {
            return [.. Directory.EnumerateFiles(directory).Where(IsCertificateFile).Order(StringComparer.Ordinal)];
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            throw new FormatException($"{DirectoryOption}: {exception.Message}", exception);
        }
    }

    /// <summary>Whether the length is 0, as it also is for a pipe or device, whose reading might never end.</summary>
    private static bool IsEmptyOrSpecial(string path)
    {
        try
        {
            return (File.ResolveLinkTarget(path, returnFinalTarget: true) ?? new FileInfo(path))
                is FileInfo { Exists: true, Length: 0 };
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            return false; // reading it gives the reason
        }
    }

    /// <summary>Matches the usual PEM extensions, and the extensions .0 to .9 that openssl rehash creates.</summary>
    private static bool IsCertificateFile(string path) =>
        Path.GetExtension(path) is ".pem" or ".crt" or ".cer" or [_, >= '0' and <= '9'];
}
