namespace Raft.Storage.LowLevel;

/// <summary>A TLS handshake failed because the peer's certificate is missing or not trusted.</summary>
internal sealed class CertificateRefusedException : IOException
{
    internal CertificateRefusedException(string reason, Exception cause)
        : base($"TLS handshake: {reason}", cause) => Reason = reason;

    /// <summary>What is wrong with the certificate, for the operator.</summary>
    public string Reason { get; }
}
