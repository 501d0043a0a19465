namespace Redis.Server.Frontend;

/// <summary>
/// Gives access to the two per-node objects that produce INFO's fields. Each is created on first use.
/// </summary>
internal static class ServerParts
{
    extension(ClientServices services)
    {
        public ServerInfo Info => services.Parts.Get(static ownerServices => new ServerInfo(ownerServices));

        public ServerSampler Sampler => services.Parts.Get(
            static ownerServices =>
                new ServerSampler(ownerServices.Clients, ownerServices.Meter, () => ownerServices.UsedMemory));
    }
}
